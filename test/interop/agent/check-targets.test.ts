/** Our checks produce exactly the same status and output as Consul's for a range of target servers. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { printable } from '../../../src/base/text/text.ts'
import { probeOf } from '../../../src/core/local/probes.ts'
import { runProbe } from '../../../src/host/probes/probes.ts'
import { checkDefinitionBody } from '../../../src/serve/http/decode/definitions.ts'
import { decodeJson } from '../../../src/wire/json/decode.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { CASES, consulVerdicts, type Definition, RECORDED, serveCases, type Verdict } from './check-targets.ts'

const recorded = JSON.parse(readFileSync(RECORDED, 'utf8')) as Record<string, Verdict>
const real = process.env.REAL_CONSUL_1_16
const NEVER = new AbortController().signal
const OUTPUT_BYTES_MAX = 4096

async function runCheck(definition: Definition): Promise<Verdict> {
  const bytes = new TextEncoder().encode(JSON.stringify({ Interval: '1s', Timeout: '30s', ...definition }))
  const probe = probeOf(decodeJson(bytes, checkDefinitionBody)!.run, OUTPUT_BYTES_MAX)!
  const { status, output } = await runProbe(probe, NEVER)
  return { status, output: printable(output) }
}

test('every target gets the same result as from Consul', async (t) => {
  const { checks, comparable, stop } = await serveCases(CASES)
  t.after(stop)
  const names = Object.keys(CASES)
  const verdicts = await Promise.all(names.map(async (name) => [name, comparable(name, await runCheck(checks[name]!))]))
  // Unlike Consul, we do not repeat a URL's password (docs/reference/compatibility.md), and we quote a malformed header.
  const expected = JSON.parse(JSON.stringify(recorded), (_, value) =>
    typeof value === 'string'
      ? value.replace('http://me:p%40ss@', 'http://me:hidden@').replace('X: a\x01b', '"X: a\\x01b"')
      : value,
  )
  assert.deepEqual(Object.fromEntries(verdicts), expected)
})

test('Consul still produces the recorded results', {
  skip: NO_CONSUL_1_16,
}, async () => {
  assert.deepEqual(await consulVerdicts(real!, CASES), recorded)
})
