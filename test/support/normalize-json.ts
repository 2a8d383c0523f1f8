/** Normalizes JSON from different Consul versions, which differ in whether they omit unset fields. */
import { isZeroValue } from '../../src/wire/json/unset.ts'

/** @param without fields whose values differ between servers */
export function normalizeJson(body: string, without?: RegExp): unknown {
  return JSON.parse(body, (_, value: unknown) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).filter(([name, each]) => !isZeroValue(each) && !without?.test(name)))
      : value,
  )
}
