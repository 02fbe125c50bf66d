//! The configuration's file, variables and refusals.

use super::*;
use std::os::unix::ffi::OsStringExt;

const FILE: &str = include_str!("../../../../cluster.toml");

fn from_file(text: &str) -> Result<Config, ConfigError> {
    Config::parse("cluster.toml", text, [])
}

fn from_variables(variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
    Config::parse("cluster.toml", "", variables)
}

/// Returns the file with the keys that it has only as comments.
fn file_with_every_key() -> String {
    let keys = ["lease_ms", "heartbeat_ms", "grant"];
    keys.iter().fold(FILE.to_owned(), |file, key| file.replace(&format!("\n# {key} = "), &format!("\n{key} = ")))
}

#[test]
fn the_file_of_the_repository_has_every_key_with_its_default() {
    let file: Table = toml::from_str(&file_with_every_key()).unwrap();
    assert_eq!(file, Table::try_from(Config::default()).unwrap());
    assert_eq!(from_file(FILE).unwrap(), Config::default());
}

#[test]
fn a_cluster_gets_its_shorter_times_unless_the_file_sets_them() {
    let times = |text: &str| {
        let variables = [("LEASEHOLD_STORE__KIND", "redis"), ("LEASEHOLD_CLUSTER__LISTEN", ":7421")];
        let node = Config::parse("x", text, variables.map(|(name, value)| (name.into(), value.into()))).unwrap().node;
        (node.lease_ms.get(), node.heartbeat_ms.get())
    };
    assert_eq!(times(FILE), (6000, 2000));
    assert_eq!(times(&file_with_every_key()), (15_000, 5000));
}

#[test]
fn every_key_of_the_file_follows_a_comment() {
    let mut commented = false;
    for line in file_with_every_key().lines() {
        match line.trim() {
            line if line.starts_with('#') => commented = true,
            line if line.contains('=') => assert!(std::mem::take(&mut commented), "{line}"),
            _ => commented = false,
        }
    }
}

#[test]
fn the_settings_of_the_page_on_access_are_accepted_and_grants_may_be_a_variable() {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/access.md")).unwrap();
    let blocks = page.split("```toml").skip(1);
    let file: String = blocks.map(|block| block.split("```").next().unwrap()).collect();
    let mut config = from_file(&file).unwrap();
    assert_eq!(config.http.address().0, "https://127.0.0.1:7420");
    let variable = [("LEASEHOLD_ACCESS__GRANT", r#"[{group = "platform", role = "operator"}]"#)];
    assert_eq!(from_variables(&variable).unwrap().access.grant, config.access.grant[..1]);
    config.http = Http { token: Token("t".to_owned()), ..Http::default() };
    assert_eq!(crate::options::edge(&config).err(), None);
}

#[test]
fn all_settings_in_the_manual_are_accepted() {
    let mut cat = std::process::Command::new("find");
    cat.args("README.md docs -name *.md -exec cat {} +".split(' '));
    let pages = cat.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).output().unwrap();
    assert!(pages.status.success());
    for rest in String::from_utf8(pages.stdout).unwrap().split("\n```toml").skip(1) {
        let block = rest.split("```").next().unwrap();
        if !toml::from_str::<Table>(block).expect(block).contains_key("dependencies") {
            from_file(block).expect(block);
        }
    }
}

#[test]
fn an_empty_file_means_the_defaults() {
    assert_eq!(from_file("").unwrap(), Config::default());
}

#[test]
fn an_unknown_key_names_itself_and_its_line() {
    for (text, line, key) in [
        ("[http]\n\n# here\nlissten = \"127.0.0.1:1\"\n", 4, "lissten"),
        ("stores = 1\n", 1, "stores"),
        ("[store]\nkind = \"memory\"\n[storage]\npath = \"x\"\n", 3, "storage"),
        ("[http.limits]\nother_bytes = 1\ncreate = 5\n", 3, "create"),
    ] {
        let error = from_file(text).unwrap_err().to_string();
        assert!(error.starts_with(&format!("cluster.toml:{line}: ")), "{error}");
        assert!(error.contains(&format!("`{key}`")), "{error}");
    }
}

#[test]
fn a_value_that_cannot_be_used_names_its_line() {
    for (text, line) in [
        ("[store]\nkind = \"oracle\"\n", 2),
        ("[store]\n\nreaders = 0\n", 3),
        ("[partitions]\nflow = 65536\n", 2),
        ("[http]\nlisten = \"localhost\"\n", 2),
        ("[http]\ntoken = 5\n", 2),
        ("[node]\nlease_ms = -1\n", 2),
        ("[log]\nfilter = info\n", 2),
    ] {
        let error = from_file(text).unwrap_err().to_string();
        assert!(error.starts_with(&format!("cluster.toml:{line}: ")), "{text}: {error}");
    }
}

#[test]
fn variables_go_before_the_file() {
    let variables = [("LEASEHOLD_HTTP__LISTEN", "0.0.0.0:1"), ("LEASEHOLD_NODE__CACHE_MIB", "7")];
    let variables = variables.map(|(name, value)| (name.into(), value.into()));
    let config = Config::parse("x", "[http]\nlisten = \"127.0.0.1:2\"\n[node]\nlease_ms = 20000\n", variables).unwrap();
    assert_eq!(config.http.listen.to_string(), "0.0.0.0:1");
    assert_eq!((config.node.cache_mib.get(), config.node.lease_ms.get()), (7, 20_000));
}

#[test]
fn a_variable_is_read_as_its_key_is() {
    let config = from_variables(&[
        // Digits alone are a token too.
        ("LEASEHOLD_HTTP__TOKEN", "12345"),
        ("LEASEHOLD_HTTP__ALLOW_INSECURE", "true"),
        ("LEASEHOLD_HTTP__CORS_ORIGINS", "http://a, http://b,"),
        ("LEASEHOLD_HTTP__LIMITS__OTHER_BYTES", "100"),
        ("LEASEHOLD_STORE__KIND", "memory"),
    ]);
    let config = config.unwrap();
    assert_eq!(config.http.token.0, "12345");
    assert!(config.http.allow_insecure);
    assert_eq!(config.http.cors_origins, ["http://a", "http://b"]);
    assert_eq!(config.http.limits.other_bytes.get(), 100);
    assert_eq!(config.store.kind, StoreKind::Memory);
}

#[test]
fn a_variable_that_cannot_be_used_is_named() {
    for (variable, value, reason) in [
        ("LEASEHOLD_HTTP__LISSTEN", "x", "unknown key"),
        ("LEASEHOLD_HTPP__LISTEN", "x", "unknown key"),
        ("LEASEHOLD_HTTP__LISTEN__PORT", "x", "unknown key"),
        ("LEASEHOLD_HTTP__LIMITS", "x", "unknown key"),
        ("LEASEHOLD_STORE__READERS", "many", "not a whole number"),
        ("LEASEHOLD_STORE__READERS", "0", "nonzero"),
        ("LEASEHOLD_HTTP__ALLOW_INSECURE", "yes", "neither true nor false"),
        ("LEASEHOLD_STORE__REDIS__PREFIX", "jobs\r", "\"jobs\\r\" has whitespace"),
        ("LEASEHOLD_STORE__KIND", "oracle", "oracle"),
    ] {
        let error = from_variables(&[(variable, value)]).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{variable}: ")) && error.contains(reason), "{error}");
    }
}

#[test]
fn variables_with_another_purpose_are_ignored() {
    let own = "URL TOKEN CONFIG CA_FILE WAITPOINT_TOKEN BIN LOG TEST_POSTGRES TEST_A__B SERVICES_DIR CONFORMANCE_DIR";
    let platform = "PORT PORT_7420_TCP_ADDR SERVICE_HOST HTTP_PORT STORE_SERVICE_PORT VERSION NODE_NAME LOG_DIR";
    let names = own.split(' ').chain(platform.split(' ')).map(|name| format!("LEASEHOLD_{name}"));
    for name in names.chain(["HOME", "STORE_PATH", "OTHER__HTTP__TOKEN"].map(str::to_owned)) {
        assert_eq!(from_variables(&[(&name, "x")]), Ok(Config::default()), "{name}");
    }
}

#[test]
fn one_underscore_is_taken_and_never_ambiguous() {
    let config = from_variables(&[
        ("LEASEHOLD_STORE_PATH", "x.db"),
        ("LEASEHOLD_HTTP_TOKEN", "t"),
        ("LEASEHOLD_STORE__REDIS_READERS", "9"),
    ]);
    let Config { store, http, .. } = config.unwrap();
    assert_eq!((store.path, http.token.0, store.redis.readers.get()), ("x.db".into(), "t".into(), 9));
    let settings = variables::settings().unwrap();
    let flat: std::collections::BTreeSet<_> = settings.keys().map(|key| key.replace('.', "_")).collect();
    assert_eq!(flat.len(), settings.len());
    let both = |other| from_variables(&[("LEASEHOLD_HTTP_TOKEN", "t"), ("LEASEHOLD_HTTP__TOKEN", other)]);
    assert!(both("t").is_ok());
    assert!(both("u").unwrap_err().to_string().contains("LEASEHOLD_HTTP_TOKEN sets http.token to another value"));
}

#[test]
fn a_variable_that_nearly_is_a_setting_is_refused_with_the_right_name() {
    for (given, right) in [
        ("LEASEHOLD_HTTP_TOKN", "HTTP__TOKEN"),
        ("LEASHOLD_HTTP__TOKEN", "HTTP__TOKEN"),
        ("leasehold_http__token", "HTTP__TOKEN"),
        ("\u{feff}LEASEHOLD_HTTP__TOKEN", "HTTP__TOKEN"),
        ("LEASEHOLD_STORAGE_PATH", "STORE__PATH"),
        ("LEASEHOLD_POSTGRES_URL", "STORE__POSTGRES__URL"),
        ("LEASEHOLD_NODE_CACHE", "NODE__CACHE_MIB"),
        ("LEASEHOLD_LOG_LEVEL", "LOG__FILTER"),
    ] {
        let error = from_variables(&[(given, "x")]).unwrap_err().to_string();
        assert!(error.ends_with(&format!("did you mean LEASEHOLD_{right}?")), "{error}");
    }
    let error = from_variables(&[("LEASEHOLD_LOG__COLOUR", "x")]).unwrap_err().to_string();
    assert!(error.ends_with("expected one of filter, format"), "{error}");
}

#[test]
fn a_token_never_turns_into_none() {
    let with = |file, value: &[u8]| {
        Config::parse("x", file, [("LEASEHOLD_HTTP__TOKEN".into(), OsString::from_vec(value.to_vec()))])
    };
    let error = with("", b"hunter\xe4").unwrap_err().to_string();
    assert!(error.contains("not UTF-8") && !error.contains("hunter"), "{error}");
    for (file, value) in [("", " \r"), ("", "\"\""), ("http.token = 't'", "")] {
        assert!(with(file, value.as_bytes()).unwrap_err().to_string().contains("disable authentication"));
    }
    assert_eq!(with("", b""), Ok(Config::default()));
}

#[test]
fn the_remains_of_an_env_file_are_taken_off_or_shown() {
    let path = |value: &str| from_variables(&[("LEASEHOLD_STORE__PATH", value)]).map(|config| config.store.path);
    for value in ["x.db\r", " x.db ", "\"x.db\"\r", "'x.db'"] {
        assert_eq!(path(value), Ok("x.db".into()));
    }
    for value in ["x\r.db", "\"x.db", "x.db # the store", "x.db\u{200b}"] {
        assert!(path(value).unwrap_err().to_string().contains(&format!("{value:?}")));
    }
    let dir = tempfile::tempdir().unwrap();
    let in_use = dir.path().join("x.db\r");
    std::fs::write(&in_use, "").unwrap();
    assert!(path(in_use.to_str().unwrap()).unwrap_err().to_string().contains("x.db\\r\" exists"));
    for hosts in ["'a, b'\r", r#"["a", "b"]"#, r#""a","b""#] {
        let config =
            from_variables(&[("LEASEHOLD_HTTP__HOSTS", hosts), ("LEASEHOLD_LOG__FORMAT", "\"JSON\"\r")]).unwrap();
        assert_eq!((config.http.hosts.join("|"), config.log.format), ("a|b".into(), LogFormat::Json));
    }
}

#[test]
fn an_address_is_taken_as_people_write_it_and_reached_from_the_same_machine() {
    for (given, listen, url) in [
        ("'localhost:7420'", "127.0.0.1:7420", "http://127.0.0.1:7420"),
        ("':7420'", "0.0.0.0:7420", "http://127.0.0.1:7420"),
        ("80", "127.0.0.1:80", "http://127.0.0.1:80"),
        ("'[::]:1'", "[::]:1", "http://[::1]:1"),
        ("'http://10.1.2.3:1/'", "10.1.2.3:1", "http://10.1.2.3:1"),
    ] {
        let http = from_file(&format!("http.listen = {given}")).unwrap().http;
        assert_eq!((http.listen.to_string().as_str(), http.address().0.as_str()), (listen, url));
    }
}

#[test]
fn the_file_is_read_as_editors_save_it() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "\u{feff}[http]\r\ntoken = \"t\"\r\n";
    for bytes in [text.as_bytes().to_vec(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        std::fs::write(&file, bytes).unwrap();
        assert_eq!(Config::load(Some(file.path()), []).unwrap().http.token.0, "t");
    }
}

#[test]
fn a_heartbeat_that_comes_too_late_is_refused() {
    let error = from_file("[node]\nheartbeat_ms = 9000\n").unwrap_err().to_string();
    assert!(error.starts_with("node.heartbeat_ms: 9000"), "{error}");
}

#[test]
fn a_waitpoint_key_that_cannot_be_installed_is_refused_and_never_shown() {
    let good = "5a".repeat(32);
    let config = from_file(&format!("[waitpoints]\nkid = \"k2\"\nsecret_hex = \"{good}\"")).unwrap();
    assert_eq!((config.waitpoints.kid.as_str(), config.waitpoints.secret_hex.0.as_str()), ("k2", good.as_str()));
    assert!(!format!("{config:?}").contains(&good));
    for (kid, secret) in [("k2", "5a5a"), ("k2", "zz"), ("", good.as_str()), ("a:b", good.as_str())] {
        let error = from_file(&format!("[waitpoints]\nkid = \"{kid}\"\nsecret_hex = \"{secret}\"")).unwrap_err();
        let told = error.to_string();
        assert!(told.contains("waitpoints") && !told.contains(&good), "{told}");
    }
}

#[test]
fn a_named_file_must_be_there() {
    let dir = tempfile::tempdir().unwrap();
    let missing = dir.path().join("none.toml");
    let error = Config::load(Some(&missing), []).unwrap_err();
    assert!(matches!(error, ConfigError::File { .. }), "{error}");
}

#[test]
fn the_token_is_never_shown() {
    let config = from_variables(&[("LEASEHOLD_HTTP__TOKEN", "hunter2")]).unwrap();
    assert!(!format!("{config:?}").contains("hunter2"));
    assert!(!toml::to_string(&config).unwrap().contains("hunter2"));
    assert!(!from_file("http.token = 4711").unwrap_err().to_string().contains("4711"));
    let refused = from_file("[http]\ntoken = [\"hunter2\"]\n").unwrap_err();
    assert!(!refused.to_string().contains("hunter2"), "{refused}");
}

#[test]
fn a_timeout_of_a_store_must_be_plausible_milliseconds() {
    for value in ["0", "30", "-1", "3600001", "1.5", "'5s'"] {
        let error = from_file(&format!("[store.postgres]\nlock_timeout_ms = {value}")).unwrap_err().to_string();
        assert!(error.starts_with("cluster.toml:2: ") && error.contains("from 100 to 3600000"), "{error}");
    }
    let name = "LEASEHOLD_STORE__REDIS__RESPONSE_TIMEOUT_MS";
    assert!(from_variables(&[(name, "30")]).unwrap_err().to_string().starts_with(name));
    assert_eq!(from_variables(&[(name, "100")]).unwrap().store.redis.response_timeout_ms, TimeoutMs(100));
    assert_eq!(from_variables(&[("LEASEHOLD_CONNECT_TIMEOUT_MS", "5")]), Ok(Config::default()));
}
