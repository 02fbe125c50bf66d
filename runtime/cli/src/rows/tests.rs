//! Files as people save them, and the faults that must not pass.

use super::*;
use clap::{Arg, Command, FromArgMatches};

const BYTES_MAX: usize = 1 << 20;

/// Reads a file. `words` are its name and the options.
fn read(words: &str, mut source: impl Read) -> Result<Vec<String>, String> {
    let command = Layout::augment_args(Command::new("x").no_binary_name(true).arg(Arg::new("file")));
    let matches = command.try_get_matches_from(words.split(' ')).unwrap();
    let (path, mut payloads) = (Path::new(matches.get_one::<String>("file").unwrap()), Vec::new());
    Layout::from_arg_matches(&matches).unwrap().read(path, &mut source, BYTES_MAX, &mut |row| {
        payloads.push(row.payload.to_owned());
        Ok(())
    })?;
    Ok(payloads)
}

#[test]
fn each_way_to_save_a_table_gives_the_same_payloads() {
    let payloads = [r#"{"zip":"01234","name":"Zoë, \"Z\"\n\nB"}"#, r#"{"zip":"","name":"5\" nail"}"#];
    let quoted = "\"Zoë, \"\"Z\"\"\n\nB\"";
    for (words, text) in [
        ("a.csv", format!("zip,name\n01234,{quoted}\n,5\" nail")),
        ("a.CSV", format!(";;\n\"zip\";name;\n01234;{quoted};\n;;\n\n;5\" nail;\n\x1a")),
        ("a.txt", format!("zip\tname\n01234\t{quoted}\n\t\"5\"\" nail\"\n")),
        ("-", format!("zip , name\n 01234,{quoted}\n , 5\" nail\n")),
        ("-", format!("sep=:\nzip:name\n01234:{quoted}\n:5\" nail\n")),
        ("- --skip-lines 2", format!("Orders\n\nzip|name\n01234|{quoted}\n|5\" nail\n")),
        ("- --columns zip,name --delimiter ~", format!("01234~{quoted}\n~5\" nail\n")),
        ("-", format!("\n {} \n\n\u{feff}{}", payloads[0], payloads[1])),
    ] {
        for (mark, end) in [("\u{feff}", "\n"), ("", "\r\n"), ("", "\r"), ("", "\n")] {
            let kept = if text.contains(quoted) { end } else { "\n" };
            let payloads = payloads.map(|payload| payload.replace(r"\n", &kept.escape_default().to_string()));
            let text = format!("{mark}{}", text.replace('\n', end));
            let marked = format!("\u{feff}{text}");
            let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.clone().into_bytes(), little, big] {
                assert_eq!(read(words, &bytes[..]).expect(&text), payloads, "{text}");
            }
        }
    }
    assert_eq!(read("- --format csv", &b"a\nsum"[..]).unwrap(), [r#"{"a":"sum"}"#]);
    assert_eq!(read("- --encoding cp1252", &b"a\n\x80\xEB"[..]).unwrap(), [r#"{"a":"€ë"}"#]);
}

#[test]
fn a_row_that_may_not_be_what_it_seems_is_refused() {
    for (text, cause) in [
        ("Guests\n\nname\nAnn", "line 1: this row may be a title"),
        ("Guests, March\n\nname,town\nAnn,Rome", "line 1: this row may be a title"),
        ("Orders\n\nid,to\n1,a", "line 1: this row may be a title"),
        ("Newsletter March\n\nemail\na@b.c", "line 1: this row may be a title"),
        ("Open orders\nof March\n\norder\nA-1", "line 1: this row may be a title"),
        ("Orders;\nof 2026;\n;\na;b\n1;2", "--skip-lines"),
        ("Orders\n\n\"a\";\"b\"\n1;2", "--skip-lines"),
        ("part,mass\n,kg\nnail,2", "line 2: this row looks like units"),
        ("Newsletter\nemail\na@b.c", "line 2: this row looks like units or column names"),
    ] {
        let refusal = read("-", text.as_bytes()).unwrap_err();
        assert!(refusal.contains(cause), "{text}: {refusal}");
    }
}

#[test]
fn a_header_that_looks_unusual_is_taken() {
    for (words, text, first) in [
        ("- --header", "Guests\n\nname\nAnn", r#"{"Guests":"name"}"#),
        ("- --header", "email\n\na@b.c\nd@e.f", r#"{"email":"a@b.c"}"#),
        ("- --skip-lines 0", "user name\n\nann\nbob2", r#"{"user name":"ann"}"#),
        ("-", "a,b\r\r\n1,2\r\r\n3,4", r#"{"a":"1","b":"2"}"#),
        ("- --format csv", "part,mass\n,kg\nnail,2", r#"{"part":"","mass":"kg"}"#),
        ("-", "order id\nA-1\n\nnone\nA-3", r#"{"order id":"A-1"}"#),
        ("-", "day (dd/mm/yyyy)\n01/02/2027", r#"{"day (dd/mm/yyyy)":"01/02/2027"}"#),
        ("-", "City/State/Zip\nAustin/TX/78701", r#"{"City/State/Zip":"Austin/TX/78701"}"#),
        ("-", "col_1,FY2025\nval_1,123456", r#"{"col_1":"val_1","FY2025":"123456"}"#),
        ("-", "mass\nNA\n2", r#"{"mass":"NA"}"#),
        ("-", "tier1\ntier2\ngold\nnone", r#"{"tier1":"tier2"}"#),
        ("-", "order\nA-1001", r#"{"order":"A-1001"}"#),
        ("-", "sha1,addr1,km/h\n0a1b2c3d,Flat2,n/a", r#"{"sha1":"0a1b2c3d","addr1":"Flat2","km/h":"n/a"}"#),
        ("-", "id,q1\n7,q2", r#"{"id":"7","q1":"q2"}"#),
        ("- --header", "country,2025\nDE,1", r#"{"country":"DE","2025":"1"}"#),
        ("- --header --columns country,y25", "country,2025\nDE,1", r#"{"country":"DE","y25":"1"}"#),
        ("- --header=false --columns word", "word\nother", r#"{"word":"word"}"#),
        ("- --json-columns a,b", "a;b\n0.250;1.25", r#"{"a":0.250,"b":1.25}"#),
        ("- --json-columns a", "a,b\n1.250,", r#"{"a":1.250,"b":""}"#),
        ("- --json-columns a --decimal-point", "a;b\n1.250;", r#"{"a":1.250,"b":""}"#),
    ] {
        assert_eq!(read(words, text.as_bytes()).expect(text)[0], first);
    }
}

#[test]
fn a_column_of_json_keeps_its_digits() {
    let read = read("- --json-columns a,b,c,d", &b"a,b,c,d,e\n1.10,TRUE,,\"[1,\n2]\",7"[..]);
    assert_eq!(read.unwrap(), [r#"{"a":1.10,"b":true,"c":null,"d":[1, 2],"e":"7"}"#]);
}

#[test]
fn a_fault_is_named_with_its_line() {
    for (words, bytes, fault) in [
        ("-", &b"{}\r\n\r\n{a}"[..], "line 3: not JSON (key must be a string at column 2)"),
        ("-", b"[{},{}]\n", "a single JSON array"),
        ("-", b"a,b\n1,\"x\ny\"\n2", "line 4: this row ends before the column `b`"),
        ("-", b"a,b\n1,2,5", "line 2: the header has no name for cell 3, `5`"),
        ("-", b"a,b\n1,\"x\n2,y\n", "line 2: the quote of cell 2 is not closed"),
        ("-", b"a,b\n1,\"x\n2,\"y\"\n", "line 2: text follows the closing quote"),
        ("-", b"a,b\n1,\"x", "line 2: the quote of cell 2 is not closed"),
        ("-", b"a,b\n1,\"x\"\"", "line 2: the quote of cell 2 is not closed"),
        ("-", b"a,b\n1, \"x,y\"", "line 2: a space stands before the opening quote of cell 2"),
        ("-", b"a\0,\0b\0", "line 1: found a zero byte"),
        ("-", b"Orders\na;b\n1;2", "--skip-lines"),
        ("-", b"# Orders\n# March\na,b\n1,2", "--skip-lines"),
        ("-", b"Orders,\na,b\n1,2", "--skip-lines"),
        ("-", b"a;b,c\n1;2,3", "--delimiter"),
        ("-", b"ann@example.com\nben@example.com", "--columns"),
        ("-", b"A-1001\nA-1002\nA-1003", "line 1: `A-1001` looks like a value"),
        ("-", b"KX-2041\nBR-7719\nZZ-0003", "--header"),
        ("-", b"A-999,Ann\nA-1000,Bob", "--header"),
        ("-", b"3f2b8c1e-9d4a-4b6f-8a1c-2e5d7f9b0c3a\nc56a4180-65aa-42ec-a945-5fd21dec0538", "--header"),
        ("-", b"/srv/in/a\n/var/b", "--header"),
        ("-", b"scans/a.pdf\nC:\\b.png", "--header"),
        ("-", b"march.pdf\napril.pdf", "--header"),
        ("- --header --columns a,b", b"x,2025\n1,2\nx,2025", "line 3: this row repeats the header"),
        ("- --json-columns amt", b"id;amt\nA;7\nB;-12.500\nC;1.250", "line 3: `-12.500`"),
        ("-", b"country,2025,2026\nDE,1,2", "--header"),
        ("- --columns country,y25,y26", b"Country,2025,2026\nDE,1,2", "line 1: `Country` is the name of its column"),
        ("- --header=false", b"a\nb", "needs --columns"),
        ("- --json-columns amt", b"id;amt\nA;1.250\nB;0.5", "line 2: `1.250` in the column `amt` may mean 1250"),
        ("-", b"a,b\nx,2\nTotal:,2\n,", "looks like totals"),
        ("-", b"a,a\n1,2", "line 1: two columns"),
        ("-", b"a,b\n1,2\na,b", "line 3: this row repeats the header"),
        ("-", b"a\nb\nZo\xEB\n", "line 3: the text is not UTF-8"),
        ("-", b"PK\x03\x04\x14\0", "workbook"),
        ("- --json-columns b", b"a;b\n1;2,5", "line 2: `2,5` in the column `b`"),
        ("- --json-columns prise", b"price\n1", "did you mean `price`"),
    ] {
        let said = read(words, bytes).unwrap_err();
        assert!(said.contains(fault), "{fault}: {said}");
    }
}

#[test]
fn a_character_or_a_line_end_may_lie_across_two_chunks() {
    for length in 65_530..65_536 {
        let text = format!("\"{}€\"\r\nx", "a".repeat(length - 1));
        assert!(read("a.jsonl", text.as_bytes()).unwrap_err().starts_with("line 2: not JSON"), "{length}");
    }
}

#[test]
fn a_line_end_may_lie_across_two_buffers_of_the_parser() {
    for length in 8186..8196 {
        let cell = "x".repeat(length);
        let payloads = read("-", format!("a\r\n{cell}\r\n\"y\"\r\n").as_bytes()).unwrap();
        assert_eq!(payloads, [format!(r#"{{"a":"{cell}"}}"#), r#"{"a":"y"}"#.to_owned()]);
    }
}

#[test]
fn an_endless_quote_is_refused() {
    let text = b"a,b\n1,\"".as_slice().chain(std::io::repeat(b'\n'));
    assert!(read("-", text).unwrap_err().starts_with("line 2: a quote is not closed"));
}

#[test]
fn an_endless_line_is_refused() {
    assert!(read("-", std::io::repeat(b'a')).unwrap_err().starts_with("line 1: the row exceeds the payload limit"));
}
