/** Words the difference between what the cluster shows and what the model expects. */

/** @param optional may or may not be shown */
export function difference(
  what: string,
  shown: string[],
  expected: string[],
  optional: string[] = [],
): string | undefined {
  const missing = expected.filter((each) => !shown.includes(each) && !optional.includes(each))
  const extra = shown.filter((each) => !expected.includes(each) && !optional.includes(each))
  const parts = [...missing.map((each) => `lack ${each}`), ...extra.map((each) => `include ${each}`)]
  return parts.length === 0 ? undefined : `${what} ${parts.join(', ')}`
}
