//! Cron texts as people paste them, with their times or their refusals.

use super::{Calendar, at, refusal};

/// The first three times of 2027 after its first instant, in UTC. That year begins on a Friday.
const READ: &[(&str, &str)] = &[
    // crontab
    ("* * * * *", "01-01 00:01, 01-01 00:02, 01-01 00:03"),
    ("17 *\t* * *", "01-01 00:17, 01-01 01:17, 01-01 02:17"),
    ("47 6\t* * 7", "01-03 06:47, 01-10 06:47, 01-17 06:47"),
    ("47 6 * * 0", "01-03 06:47, 01-10 06:47, 01-17 06:47"),
    ("52 6\t1 * *", "01-01 06:52, 02-01 06:52, 03-01 06:52"),
    ("0 22 * * 1-5", "01-01 22:00, 01-04 22:00, 01-05 22:00"),
    ("23 0-23/2 * * *", "01-01 00:23, 01-01 02:23, 01-01 04:23"),
    ("5 4 * * sun", "01-03 04:05, 01-10 04:05, 01-17 04:05"),
    ("30 4 1,15 * 5", "01-01 04:30, 01-08 04:30, 01-15 04:30"),
    ("0 0 13 * FRI", "01-08 00:00, 01-13 00:00, 01-15 00:00"),
    ("0 0 30 2 MON", "02-01 00:00, 02-08 00:00, 02-15 00:00"),
    ("09,39 * * * *", "01-01 00:09, 01-01 00:39, 01-01 01:09"),
    ("5-55/10 * * * *", "01-01 00:05, 01-01 00:15, 01-01 00:25"),
    ("0 9 * * Sat-Sun", "01-02 09:00, 01-03 09:00, 01-09 09:00"),
    ("0 6 * * SUN-SUN", "01-03 06:00, 01-10 06:00, 01-17 06:00"),
    ("0 6 * * wed,0-sun", "01-03 06:00, 01-06 06:00, 01-10 06:00"),
    ("0 6 * * 0-7", "01-01 06:00, 01-02 06:00, 01-03 06:00"),
    ("0 9 * * fri/2", "01-01 09:00, 01-03 09:00, 01-08 09:00"),
    ("0 9 * * fri#2l", "01-29 09:00, 02-26 09:00, 03-26 09:00"),
    ("0 9 * * */fri", "01-01 09:00, 01-03 09:00, 01-08 09:00"),
    ("0 9 1 */mar *", "01-01 09:00, 04-01 09:00, 07-01 09:00"),
    ("0 9 * * 5-7", "01-01 09:00, 01-02 09:00, 01-03 09:00"),
    ("0 0 31 * *", "01-31 00:00, 03-31 00:00, 05-31 00:00"),
    ("0 0 29 2 *", "2028-02-29 00:00, 2032-02-29 00:00, 2036-02-29 00:00"),
    ("0 0 */1 * 1", "01-04 00:00, 01-11 00:00, 01-18 00:00"),
    ("*/60 */24 * * *", "01-02 00:00, 01-03 00:00, 01-04 00:00"),
    ("*/45 * * * *", "01-01 00:45, 01-01 01:00, 01-01 01:45"),
    ("@hourly", "01-01 01:00, 01-01 02:00, 01-01 03:00"),
    ("@daily", "01-02 00:00, 01-03 00:00, 01-04 00:00"),
    ("@MIDNIGHT", "01-02 00:00, 01-03 00:00, 01-04 00:00"),
    ("@weekly", "01-03 00:00, 01-10 00:00, 01-17 00:00"),
    ("@Monthly\r\n", "02-01 00:00, 03-01 00:00, 04-01 00:00"),
    ("@yearly", "2028-01-01 00:00, 2029-01-01 00:00, 2030-01-01 00:00"),
    ("@annually", "2028-01-01 00:00, 2029-01-01 00:00, 2030-01-01 00:00"),
    ("# m h dom mon dow\r\nCRON_TZ=Asia/Tokyo\r\n0 8 * * *\r\n", "01-01 23:00, 01-02 23:00, 01-03 23:00"),
    // Kubernetes
    ("\"*/5 * * * *\"", "01-01 00:05, 01-01 00:10, 01-01 00:15"),
    ("0 3 ? * MON", "01-04 03:00, 01-11 03:00, 01-18 03:00"),
    ("0 0 1 */3 *", "04-01 00:00, 07-01 00:00, 10-01 00:00"),
    ("0 0 */10 * *", "01-11 00:00, 01-21 00:00, 01-31 00:00"),
    ("CRON_TZ=Europe/Berlin 30 2 * * *", "01-01 01:30, 01-02 01:30, 01-03 01:30"),
    ("\"TZ=Asia/Kathmandu @daily\"", "01-01 18:15, 01-02 18:15, 01-03 18:15"),
    ("cron_tz='america/sao_paulo' 0 9 * * *", "01-01 12:00, 01-02 12:00, 01-03 12:00"),
    // GitHub Actions
    ("'30 5,17 * * *'", "01-01 05:30, 01-01 17:30, 01-02 05:30"),
    ("'30 5 * * 1,3' # Monday's and Wednesday's", "01-04 05:30, 01-06 05:30, 01-11 05:30"),
    ("20/15 * * * *", "01-01 00:20, 01-01 00:35, 01-01 00:50"),
    ("2,10 4,5 * * *", "01-01 04:02, 01-01 04:10, 01-01 05:02"),
    ("0 0 1 jan,JUL *", "07-01 00:00, 2028-01-01 00:00, 2028-07-01 00:00"),
    // Spring
    ("*/10 * * * * *", "01-01 00:00:10, 01-01 00:00:20, 01-01 00:00:30"),
    ("0 0/30 8-10 * * *", "01-01 08:00, 01-01 08:30, 01-01 09:00"),
    ("0 0 17 * * MON-FRI", "01-01 17:00, 01-04 17:00, 01-05 17:00"),
    ("0 0 0 25 12 ?", "12-25 00:00, 2028-12-25 00:00, 2029-12-25 00:00"),
    ("0 0 0 L * *", "01-31 00:00, 02-28 00:00, 03-31 00:00"),
    ("0 0 0 LW * *", "01-29 00:00, 02-26 00:00, 03-31 00:00"),
    ("0 0 0 1W 3-5 *", "03-01 00:00, 04-01 00:00, 05-03 00:00"),
    ("0 0 0 * * 5L", "01-29 00:00, 02-26 00:00, 03-26 00:00"),
    ("0 0 0 * * THUL", "01-28 00:00, 02-25 00:00, 03-25 00:00"),
    ("0 0 0 ? * MON#1", "01-04 00:00, 02-01 00:00, 03-01 00:00"),
    ("0 0 0 * * 7#2", "01-10 00:00, 02-14 00:00, 03-14 00:00"),
    // AWS, without the year
    ("0/15 * * * ?", "01-01 00:15, 01-01 00:30, 01-01 00:45"),
    ("0 18 ? * wed-thu", "01-06 18:00, 01-07 18:00, 01-13 18:00"),
    ("0 8 3w * ?", "01-04 08:00, 02-03 08:00, 03-03 08:00"),
    // Web pages, chats and editors
    ("0\u{a0}12\u{a0}*\u{202f}*\u{a0}*", "01-01 12:00, 01-02 12:00, 01-03 12:00"),
    ("\u{feff}0 12 * * *\u{200b}\r\n", "01-01 12:00, 01-02 12:00, 01-03 12:00"),
    ("\u{201c}0 9 * * 1\u{2013}2\u{201d}", "01-04 09:00, 01-05 09:00, 01-11 09:00"),
    ("  `0 12 1,L * *`  ", "01-01 12:00, 01-31 12:00, 02-01 12:00"),
];

/// A text, and words of the cause and of the remedy.
const REFUSED: &[(&str, &str, &str)] = &[
    // crontab
    ("0 5 * * 1 tar -zcf /var/backups/home.tgz /home/", "`tar` follows the fields", "only the timing"),
    ("17 *\t* * *\troot\tcd / && run-parts /etc/cron.hourly", "`root` follows", "only the timing"),
    ("*/5 * * * * /usr/bin/backup", "`/usr/bin/backup` follows", "only the timing"),
    ("@daily ./report.sh", "`./report.sh` follows", "only the timing"),
    ("@reboot", "is not supported", "when your program starts"),
    ("@fortnightly", "is unknown", "@weekly"),
    ("", "empty", "`30 2 * * *`"),
    ("# 0 5 * * *", "empty", "`30 2 * * *`"),
    ("0 5 * *", "4 fields", "minute, hour, day, month and weekday"),
    ("*****", "one field", "minute, hour, day, month and weekday"),
    ("0 5 * * *\n0 6 * * *", "10 fields", "minute, hour, day, month and weekday"),
    ("60 * * * *", "the minute `60`", "0 to 59"),
    ("0 24 * * *", "the hour `24`", "0 to 23"),
    ("0 0 0 * *", "the day `0`", "1 to 31"),
    ("0 0 1 13 *", "the month `13`", "1 to 12"),
    ("0 0 * * 8", "the weekday `8`", "0 to 7"),
    ("0 22-2 * * *", "the hour `22-2`", "ascending range"),
    ("0 0 * * Monday", "the weekday `MONDAY`", "SUN to SAT"),
    ("0 0 * MON *", "the month `MON`", "JAN to DEC"),
    ("0 0 * * MAR", "the weekday `MAR`", "SUN to SAT"),
    ("*/0 * * * *", "the minute `*/0`", "a step like"),
    ("*/90 * * * *", "above 60", "every_ms"),
    ("0 */48 * * *", "above 24", "every_ms"),
    (", * * * *", "the minute `,`", "0 to 59"),
    ("0, 30 * * * *", "the second `0,`", "a comma-separated list"),
    ("0~30 * * * *", "the minute `0~30`", "0 to 59"),
    ("0 0 30 2 *", "never matches", "L for a month's last day"),
    ("0 0 31 4,6,9,11 *", "never matches", "L for a month's last day"),
    ("TZ=America/New_York * 2 * 3 SUN#2", "never matches in America/New_York", "an hour that exist"),
    // Kubernetes and GitHub Actions
    ("schedule: \"0 3 * * *\"", "name of a setting", "only its value"),
    ("- cron: '0 3 * * *'", "name of a setting", "only its value"),
    ("@every 1h30m", "@every is not supported", "every_ms"),
    ("CRON_TZ=Europe/Berln 0 3 * * *", "`Europe/Berln` is not a known time zone", "IANA name"),
    // Spring and Quartz
    ("@Scheduled(cron = \"0 0 * * * *\")", "is unknown", "@hourly"),
    ("0 15 10 * * ? 2027", "seven fields", "remove the year"),
    ("0 0 12 1/1 * ? *", "seven fields", "remove the year"),
    ("0 15 10 ? * 6L", "Sunday as 1", "write names"),
    ("0 0 0 ? * 5#2", "Sunday as 1", "write names"),
    ("0 0 0 L-3 * *", "the day `L-3`", "1 to 31, L"),
    ("0 0 0 1 * L", "the weekday `L`", "FRIL"),
    ("0 0 0 L,LW * *", "the day `L,LW`", "1 to 31, L"),
    // AWS
    ("cron(0 12 * * ? *)", "AWS syntax", "first five fields"),
    ("rate(5 minutes)", "AWS syntax", "every_ms"),
    ("0 12 * * ? *", "sixth field is a year", "remove the year"),
    ("0 18 ? * MON-FRI *", "sixth field is a year", "remove the year"),
    ("0 12 * * * 2027-2028", "sixth field is a year", "remove the year"),
    ("0 18 ? * 2-6", "Sunday as 1", "write names"),
    // Jenkins
    ("H/15 * * * *", "Jenkins syntax", "jitter_ms"),
    ("0 H(0-7) * * *", "Jenkins syntax", "jitter_ms"),
];

#[test]
fn pasted_texts_give_their_times() {
    for (text, expected) in READ {
        let calendar = Calendar::cron(text, None).unwrap_or_else(|error| panic!("{text:?}: {error}"));
        let times: Vec<_> = calendar.times_after(at("2027-01-01T00:00Z")).take(3).collect();
        let full = |time: &str| at(&format!("{}{time}Z", if time.starts_with("20") { "" } else { "2027-" }));
        assert_eq!(times, expected.split(", ").map(full).collect::<Vec<_>>(), "{text:?}");
        assert_eq!(calendar.latest_at_or_before(times[2]), Some(times[2]), "{text:?}");
        assert_eq!(calendar.latest_at_or_before(times[2].minus(1)), Some(times[1]), "{text:?}");
        let again = Calendar::cron(calendar.text().unwrap(), calendar.time_zone()).unwrap();
        assert_eq!(again.next_after(times[0]), Some(times[1]), "{text:?}");
    }
}

#[test]
fn pasted_texts_are_refused_with_cause_and_remedy() {
    for (text, cause, remedy) in REFUSED {
        let Err(error) = Calendar::cron(text, None) else { panic!("{text:?} was read") };
        let message = refusal(Err(error));
        assert!(message.contains(cause) && message.contains(remedy), "{text:?}: {message}");
    }
    assert!(refusal(Calendar::cron(&"1,".repeat(600), None)).contains("1200 bytes, but the limit is 1024"));
}
