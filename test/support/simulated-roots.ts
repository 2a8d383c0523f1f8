/** Certificates that stand for CA roots in the peering simulation, where they only have to parse. */
import { readFileSync } from 'node:fs'

export const SIMULATED_ROOTS = ['ca', 'server'].map((name) =>
  readFileSync(new URL(`../../src/agent/config/testdata/tls/${name}.pem`, import.meta.url), 'utf8'),
)
