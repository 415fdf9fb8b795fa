/**
 * The environment variables with which libfaketime shifts this process's clock (see `npm run test:ahead`). A test that
 * starts a program with a custom environment must include them, so that both see the same time.
 */
export const faketimeEnvironment: Readonly<Record<string, string | undefined>> = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => /^(FAKETIME|LD_PRELOAD$)/.test(name)),
);
