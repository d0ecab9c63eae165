import java.sql.DriverManager;
import java.sql.SQLException;

/**
 * Queries a customer's database through the SOCKS5 port of piko forward. The credentials come from
 * PGUSER, PGPASSWORD and PGDATABASE.
 */
public class Query {
  public static void main(String[] args) throws SQLException {
    if (args.length != 2 || !args[0].matches("[a-z0-9-]+")) {
      System.err.println("usage: java -cp postgresql.jar Query.java <customer> <sql>");
      System.exit(2);
    }
    var env = System.getenv();
    // These apply to the whole JVM. List other hosts in socksNonProxyHosts, or use a fixed port.
    System.setProperty("socksProxyHost", "127.0.0.1");
    System.setProperty("socksProxyPort", env.getOrDefault("SOCKS_PORT", "1080"));

    var url = "jdbc:postgresql://db." + args[0] + ".piko/" + env.getOrDefault("PGDATABASE", "");
    try (var connection = DriverManager.getConnection(url, env.get("PGUSER"), env.get("PGPASSWORD"));
        var rows = connection.createStatement().executeQuery(args[1])) {
      while (rows.next()) System.out.println(rows.getString(1));
    }
  }
}
