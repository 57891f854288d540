// Words the cluster's messages for the page. They are written for the API and the command line.

/** @type {Record<string, string>} The labels of the fields whose names are not plain words already. */
const LABELS = {
  jobHistoryMaxAge: "Maximum age", jobHistoryToKeep: "Maximum number of jobs", capacityMap: "Capacity", scheduledAt: "Not before",
  expiresAt: "Expires", missedWindow: "Missed after", timeZone: "Time zone", stopTimeout: "Stop timeout", uniqueKey: "Unique key",
  expiresIn: "Expires in", exitCode: "Exit code", actionText: "Search", except: "Skip days in these calendars",
};
const NAMES = new RegExp(`[\`"]?\\b(${Object.keys(LABELS).filter((it) => /[A-Z]/.test(it)).join("|")})\\b[\`"]?`, "g");

/** @type {[RegExp, string][]} */
const REWORDINGS = [
  [/ ?\(os error \d+\)/g, ""],
  [/\. To repeat it anyway, add --again.*/g, ""],
  [/[;,] (or add --again|--again (repeats it|starts it from the beginning))/g, ""],
  [/retry the (whole )?run with --again/g, "run the workflow again from the beginning"],
  [/ with --take-over \(takeOver in the API\)/g, " on the command line"],
  [/^.*no name for a file with \[sets\.NAME\] tables.*/g, "this editor changes only one set, so remove the [sets.NAME] tables"],
  [/\bits max_running(?:_per_key)? of 1\b(?!,\d)/g, "its limit of 1 running job"],
  [/\bits max_running(?:_per_key)? of (\d+(?:,\d+)*)/g, "its limit of $1 running jobs"],
  [/\bstatus is done\b/g, "status is succeeded"],
  [/\bstatus is error\b/g, "status is failed"],
  [/\bstatus is cancel\b/g, "status is canceled"],
];

/**
 * Removes the command line's flags and the system's error numbers from a message.
 * @param {string} [text]
 */
export const plain = (text = "") => REWORDINGS.reduce((all, [pattern, words]) => all.replace(pattern, words), text);

/**
 * Words an error of the API, which names its field as JSON does.
 * @param {string} text
 * @param {string} [field]
 */
export function plainError(text, field) {
  const label = field && (LABELS[field] ?? field.replace(/^parameters\./, "").replace(/^[a-z]+$/, (it) => (field === it ? it[0].toUpperCase() + it.slice(1) : it)));
  const named = label ? text.replace(new RegExp(`^(invalid )?(field |parameter )?[\`"]?${field.replace(/\W/g, "\\$&")}[\`"]?(?=[: ])`), () => label) : text;
  return plain(named).replace(NAMES, (_, name) => LABELS[name]);
}

/**
 * Words the name of an operation, such as PutCron.
 * @param {string} name
 */
export const operationName = (name) => name.replace(/(?<=[a-z])[A-Z]/g, (it) => ` ${it.toLowerCase()}`).replace(/^Put\b/, "Save").replace(/^Close$/, "Create first token").replace(/\bcron/, "schedule");
