package rocketstore.interop;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/**
 * The loop of a driver for a real client. Each line of the standard input is a command, with its words split by spaces. The answer is
 * rows that begin with "| ", and then a line that is "ok", or "error" and a text.
 */
final class Commands {
    /** Carries out one command, and returns its rows. */
    interface Handler {
        List<String> run(String[] words) throws Exception;
    }

    private Commands() {
    }

    /** Answers commands until the input ends, and then ends the process, because the clients' threads would keep it alive. */
    static void serve(Handler handler) throws IOException {
        PrintStream out = System.out;
        System.setOut(System.err); // some clients print
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                for (String row : handler.run(line.split(" "))) {
                    out.println("| " + row);
                }
                out.println("ok");
            } catch (Throwable e) {
                e.printStackTrace();
                out.println(describe(e));
            }
            out.flush();
        }
        System.exit(0);
    }

    /** Splits a text into rows. An empty text has none. */
    static List<String> rows(String text) {
        return text.isEmpty() ? List.of() : List.of(text.split("\n"));
    }

    /** Writes properties as one word, in the form of a URL's query. */
    static String query(Map<String, String> properties) {
        StringJoiner word = new StringJoiner("&");
        properties.forEach((name, value) ->
            word.add(URLEncoder.encode(name, StandardCharsets.UTF_8) + "=" + URLEncoder.encode(value, StandardCharsets.UTF_8)));
        return word.toString();
    }

    private static String describe(Throwable e) {
        StringBuilder text = new StringBuilder("error");
        for (Throwable cause = e; cause != null; cause = cause.getCause()) {
            text.append(' ').append(cause.toString().replace('\n', ' '));
        }
        return text.toString();
    }
}
