//! Schedules in English.

use stint_core::CronPolicy;
use stint_schedule::in_words;

#[test]
fn words_say_what_a_schedule_does() {
    for (text, words) in [
        ("30 2 * * *", "at 02:30 every day"),
        ("TZ=Asia/Tokyo 15 30 2,14 ? * MON-FRI *", "at 02:30:15 and 14:30:15 on Monday to Friday"),
        ("@weekly", "at 00:00 on Sunday"),
        ("@yearly", "at 00:00 on the 1st of January"),
        ("@hourly", "every hour"),
        ("@every 1h", "every hour"),
        ("@every 90m", "every 1 hour and 30 minutes"),
        ("* * * * *", "every minute"),
        ("*/10 * * * * *", "every 10 seconds"),
        ("* 5 3 * * *", "every second during minute 5 at 03:05"),
        ("30 */5 * * * *", "every 5 minutes at second 30"),
        ("*/45 * * * *", "every hour at minutes 0 and 45"),
        ("7 */2 * * *", "every 2 hours at minute 7"),
        ("0 */5 * * *", "at 00:00, 05:00, 10:00, 15:00 and 20:00"),
        ("*/15 9-17 * * 6,0", "every 15 minutes from 09:00 to 17:45, on Saturday and Sunday"),
        ("5 22-6 * * *", "every hour from 00:05 to 06:05 and from 22:05 to 23:05"),
        ("0 0 13 * FRI", "at 00:00 on the 13th of the month, and also on Friday"),
        ("0 0 */2 * MON", "at 00:00 on odd days of the month, if that is Monday"),
        ("0 0 1-31 * MON", "at 00:00 every day"),
        ("0 9 * 6-8 *", "at 09:00 every day in June to August"),
        ("0 9 L-1,LW * *", "at 09:00 on the 2nd to last day and the last weekday of the month"),
        ("0 9 15W * *", "at 09:00 on the weekday nearest the 15th of the month"),
        ("0 9 * DEC MON#1", "at 09:00 on the 1st Monday of the month in December"),
        ("0 9 * * FRIL", "at 09:00 on the last Friday of the month"),
    ] {
        assert_eq!(in_words(text, &CronPolicy::default()).as_deref(), Some(words), "{text}");
    }
}

#[test]
fn words_include_the_dates_and_the_interval() {
    let (first, last) = ("2027-03-02", "2027-12-31");
    for (text, dates, words) in [
        ("15 7 * * *", [first, "", "3d"], "at 07:15 every 3rd day, from 2027-03-02"),
        ("15 7 * * *", [first, "", "1d"], "at 07:15 every day, from 2027-03-02"),
        ("@hourly", [first, "", "112d"], "every hour, on every 112th day, from 2027-03-02"),
        ("@weekly", [first, "", "2w"], "at 00:00 on Sunday, in every 2nd week, from 2027-03-02"),
        (
            "@monthly",
            [first, last, "3mo"],
            "at 00:00 on the 1st of the month, in every 3rd month, from 2027-03-02 to 2027-12-31",
        ),
        ("@every 2w", ["", last, ""], "every 14 days, until 2027-12-31"),
    ] {
        let [starts, ends, every] = dates.map(|it| (!it.is_empty()).then(|| it.to_owned()));
        let policy = CronPolicy { starts, ends, every, ..CronPolicy::default() };
        assert_eq!(in_words(text, &policy).as_deref(), Some(words));
    }
}

#[test]
fn invalid_schedules_have_no_words() {
    for text in ["", "@reboot", "@every", "* * *", "61 * * * *"] {
        assert_eq!(in_words(text, &CronPolicy::default()), None, "{text}");
    }
}
