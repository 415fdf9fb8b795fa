/**
 * The variables by which libfaketime moves the clock of this process, see `npm run test:ahead`. A test that starts a
 * program with an environment of its own puts them in, so that the program sees the time that the test sees.
 */
export const clock: Readonly<Record<string, string | undefined>> = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => /^(FAKETIME|LD_PRELOAD$)/.test(name)),
);
