package config

import "slices"

// Decode fills a table from the text of its file, or from a broker's response. After an error the table is empty.
//
// A 5.x broker sends its static topic mappings with its topics. Decode drops them, because they belong to another file.
func Decode(text []byte, t Table) error {
	err := decodeTable(text, t)
	if topics, ok := t.(*Topics); ok {
		topics.read.members = slices.DeleteFunc(topics.read.members, func(m member) bool {
			return m.name == "mappingDataVersion" || m.name == "topicQueueMappingDetailMap" || m.name == "topicQueueMappingInfoMap"
		})
	}
	return err
}
