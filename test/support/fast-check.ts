/**
 * fast-check with a fixed seed, so that a property test gives the same result in every run. `FUZZ_SEED` sets another.
 */
import * as fc from 'fast-check'

fc.configureGlobal({ seed: Number(process.env.FUZZ_SEED ?? 1) })

export default fc

const SURROGATES = { from: 0xd800, count: 0x800 }

/**
 * Any code point but a surrogate, as a `unit` of `fc.string`. The built-in unit `binary` has the same values, but takes
 * over a second to build a table of them all. Like that table, the second function lets fast-check use strings such as
 * `__proto__`.
 */
export const codePoint = fc.nat(0x10ffff - SURROGATES.count).map(
  (n) => String.fromCodePoint(n < SURROGATES.from ? n : n + SURROGATES.count),
  (text) => {
    if (typeof text !== 'string' || !/^\p{ASCII}$/u.test(text)) throw new Error('not one ASCII character')
    return text.charCodeAt(0)
  },
)
