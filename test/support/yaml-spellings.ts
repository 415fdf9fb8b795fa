// YAML test vectors. The unit suite runs them against our stack file parser, the engine suite against the Pulumi CLI.

/** The YAML that follows `consul:key: `, and the config value that the program receives. */
export const spellings: readonly (readonly [yaml: string, configValue: string])[] = [
  // Integers: a leading zero means octal, and underscores are ignored.
  ["8", "8"],
  ["010", "8"],
  ["08", "8"],
  ["0o10", "8"],
  ["-010", "-8"],
  ["0x1F", "31"],
  ["0b101", "5"],
  ["+5", "5"],
  ["1_000", "1000"],
  ["9007199254740993", "9007199254740993"],
  ["18446744073709551615", "18446744073709551615"],
  ["18446744073709551616", "18446744073709552000"],
  // Other numbers.
  ["1.20", "1.2"],
  ["1.0", "1"],
  [".5", "0.5"],
  ["1e3", "1000"],
  ["1e21", "1e+21"],
  ["-0", "0"],
  ["1e400", "1e400"],
  ["1.20.3", "1.20.3"],
  ["1_000x", "1_000x"],
  // Nulls and booleans.
  ["", ""],
  ["~", ""],
  ["null", ""],
  ["True", "true"],
  ["FALSE", "false"],
  ["tRue", "tRue"],
  ["yes", "yes"],
  ["off", "off"],
  // Dates and times: the engine converts unquoted ones to timestamps.
  ["2026-12-01", "2026-12-01 00:00:00 +0000 UTC"],
  ["2026-12-1", "2026-12-01 00:00:00 +0000 UTC"],
  ["2026-12-01T02:30:00Z", "2026-12-01 02:30:00 +0000 UTC"],
  ["2026-12-01 02:30:00.50", "2026-12-01 02:30:00.5 +0000 UTC"],
  ["2026-02-30", "2026-02-30"],
  ["2026-12-01T02:30", "2026-12-01T02:30"],
  ["'2026-12-01'", "2026-12-01"],
  ["!!str 2026-12-01", "2026-12-01"],
  ["02:30", "02:30"],
  // Strings.
  ["'010'", "010"],
  ["!!str 010", "010"],
  ["!!binary Y29uc3Vs", "consul"],
  ["!own text", "text"],
  ["a#b # a comment", "a#b"],
  ['"tab\\tand \\u00e9"', "tab\tand é"],
  ["|-\n    two\n    lines", "two\nlines"],
  [">-\n    one\n    line", "one line"],
  ["配置 😀", "配置 😀"],
  // Lists and maps become JSON with sorted keys. Their values are converted as above.
  ["[]", "[]"],
  ["{}", "{}"],
  [
    "{ keep: 010, at: 02:30, on: yes, none: , off: false }",
    '{"at":"02:30","keep":8,"none":null,"off":false,"on":"yes"}',
  ],
  ["{ reviewed: 2026-12-01 }", '{"reviewed":"2026-12-01 00:00:00 +0000 UTC"}'],
  [
    "{ 8080: a, 0x10: b, true: c, 2026-12-01: d }",
    '{"16":"b","2026-12-01 00:00:00 +0000 UTC":"d","8080":"a","true":"c"}',
  ],
  ["[{ <<: { a: 1, b: 2 }, b: 3 }, { b: 3, <<: [{ a: 1 }, { a: 2, c: 4 }] }]", '[{"a":1,"b":3},{"a":1,"b":3,"c":4}]'],
  ["[&id [1, 2.50], *id]", "[[1,2.5],[1,2.5]]"],
  ["\n  - 1\n  -\n    - a", '[1,["a"]]'],
];

/** Stack files that Pulumi rejects, each with the error that our parser reports. */
export const invalidStackFiles: readonly (readonly [file: string | Buffer, error: RegExp])[] = [
  ["config:\n  a: 1\n  a: 2\n", /Map keys must be unique at line 3/],
  ["config:\n  consul:a: { b: 1, b: 2 }\n", /Map keys must be unique at line 2/],
  ["config:\n\ta: 1\n", /Tabs are not allowed as indentation at line 2/],
  ["config:\n  a: { b:[1] }\n", /add a space after `b:` at line 2/],
  ['config:\n  a: "https:\\/\\/x"\n', /write \/ instead of \\\/ at line 2/],
  ["config:\n  a: .inf\n", /consul:a: expected a finite number, got Infinity/],
  ["config:\n  a: !!int x\n", /Unresolved tag: tag:yaml.org,2002:int at line 2/],
  ["config:\n  a: *b\n", /Unresolved alias.*: b/],
  ["config:\n  a: { ? [b] : 1 }\n", /a list or map cannot be used as a key/],
  ["config:\n  a: { <<: b }\n", /Merge sources must be maps/],
  ["config:\n  consul:servers:platform: ecs\n", /config: invalid key consul:servers:platform;/],
  ["config: [a]\n", /config: expected a map of `key: value` settings/],
  ["text\n", /expected a YAML map with the settings under `config:`/],
  ["%YAML 1.2\n---\nconfig: {}\n", /%YAML 1.2: Pulumi supports only YAML 1.1/],
  ["config:\n  a: \u0001\n", /line 2 contains the unsupported character U\+0001/],
  [Buffer.from("# ok\nconfig:\n  a: caf\u00e9\n", "latin1"), /line 3 is not valid UTF-8: save the file as UTF-8/],
  [Buffer.from([...Buffer.from("config:\n  a: "), 0xc5, 0xe4, 0xd6, 0xc3, 0x0a]), /line 2 is not valid UTF-8/],
];
export { invalidStackFiles as refusedFiles }; // ALIAS
