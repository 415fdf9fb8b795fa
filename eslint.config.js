const tseslint = require("typescript-eslint");

require("./lib/typescript-loader");
const { userFolderGlobs } = require("./hack/user-folders");

module.exports = tseslint.config(
  // The template's package is there once somebody has made a program of it: test/system/package.test.ts compiles that one.
  { ignores: ["templates/", "node_modules/", "bin/", "**/dist/", ".cache/", ".local/", ".npm/", ".pulumi/"] },
  { ignores: userFolderGlobs() },
  ...tseslint.configs.strictTypeChecked,
  ...tseslint.configs.stylisticTypeChecked,
  {
    languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: __dirname } },
    linterOptions: { reportUnusedDisableDirectives: "error" },
    rules: {
      curly: ["error", "multi-line"],
      eqeqeq: "error",
      "no-console": "error",
      // Numbers in messages are what messages are for.
      "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
      // The program is CommonJS: index.ts exports with `export =`, and one place loads it late.
      "@typescript-eslint/no-require-imports": "off",
      // `export =` in index.ts and `() => void wrong(...)` are deliberate.
      "@typescript-eslint/no-confusing-void-expression": [
        "error",
        { ignoreArrowShorthand: true, ignoreVoidOperator: true },
      ],
      "@typescript-eslint/no-meaningless-void-operator": "off",
      "@typescript-eslint/consistent-type-definitions": "off",
    },
  },
  {
    // Pulumi resources register themselves when they are constructed.
    files: ["components/**", "stacks/**", "examples/**"],
    rules: { "no-new": "off" },
  },
  { files: ["cli/**", "hack/**", "test/**", "examples/**/*.js"], rules: { "no-console": "off" } },
  { files: ["**/*.js", "**/*.cjs", "**/*.mjs"], ...tseslint.configs.disableTypeChecked },
);
