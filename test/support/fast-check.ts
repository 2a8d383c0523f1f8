/** fast-check with a fixed seed, so that a property test gives the same result in every run. `FUZZ_SEED` sets another. */
import fc from 'fast-check'

fc.configureGlobal({ seed: Number(process.env.FUZZ_SEED ?? 1) })

export { default } from 'fast-check'
