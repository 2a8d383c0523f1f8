/** JSON of two versions of Consul, made comparable: each shows some fields that are unset where the other leaves them out. */
import { saysNothing } from '../../src/wire/json/unset.ts'

/** @param without fields that each server has values of its own for */
export function meaningOf(body: string, without?: RegExp): unknown {
  return JSON.parse(body, (_, value: unknown) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).filter(([name, each]) => !saysNothing(each) && !without?.test(name)))
      : value,
  )
}
