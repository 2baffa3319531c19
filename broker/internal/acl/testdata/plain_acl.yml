# who may do what
globalWhiteRemoteAddresses:
  - 10.10.103.*
  - "192.168.0.{1,2}"   # two machines

accounts:
  - accessKey: RocketMQ
    secretKey: 12345678
    whiteRemoteAddress:
    admin: false
    defaultTopicPerm: DENY
    defaultGroupPerm: SUB
    topicPerms:
      - T=PUB|SUB
      - In=PUB
      - Out=SUB
    groupPerms:
    # of retry topics, too
    - Closed=DENY

  - accessKey: 'admin'
    secretKey: "abc#def"
    admin: true
    topicPerms: []
