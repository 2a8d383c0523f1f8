/**
 * `consul migrate rehearse` against Consul 1.16.4 with default deny, mutual TLS and random states: nothing is
 * unexplained, at rest or during writes. REHEARSAL_SEEDS=3,4 chooses other states.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { Verdict } from '../../../src/tools/rehearse/verdict.ts'
import { startTestCluster } from '../../support/apply/cluster.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { freePorts } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { allowDns } from '../../support/rehearsal.ts'
import { fill, keepWriting } from './states.ts'

const SEEDS = (process.env.REHEARSAL_SEEDS ?? '1,2,3,4').split(',').map(Number)
const TUNED_DNS = `domain = "corp.test" dns_config { only_passing = true a_record_limit = 2 node_ttl = "7s"
  service_ttl { "w*" = "5s" } soa { min_ttl = 3 } }`

async function startSecured(t: TestContext, settings: string) {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-rehearsal-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const authority = await makeTestCa()
  const pair = await authority.issue(serverNames())
  const { ca, cert, key } = writeAll(folder, { ca: authority.cert, cert: pair.cert, key: pair.key })
  const port = (await freePorts()).http
  const tls = `tls { https { ca_file = "${ca}" cert_file = "${cert}" key_file = "${key}" verify_incoming = true } }`
  const args = ['-node=x', '-log-level=debug', `-https-port=${port}`, `-hcl=${tls} ${settings}`]
  const cluster = await startTestCluster(process.env.REAL_CONSUL_1_16, args)
  t.after(() => cluster.stop())
  const flags = [`-http-addr=https://127.0.0.1:${port}`, `-ca-file=${ca}`, `-client-cert=${cert}`, `-client-key=${key}`]
  return { cluster, flags }
}

for (const seed of SEEDS) {
  test(`nothing is unexplained in the state of seed ${seed}`, { skip: NO_CONSUL_1_16, timeout: 300_000 }, async (t) => {
    const { cluster, flags } = await startSecured(t, seed % 2 === 0 ? TUNED_DNS : '')
    await fill(cluster, seed)
    await allowDns(cluster)
    const log = join(cluster.directory({ log: cluster.agent.output() }), 'log')
    async function rehearse(): Promise<Verdict> {
      const options = ['-rate=100000', '-sample=100', '-format=json', '-show-names', `-log=${log}`]
      const { out, err } = await cluster.consul('migrate', 'rehearse', ...flags, ...options)
      assert.equal(err, '')
      return JSON.parse(out)
    }

    const atRest = await rehearse()
    const stop = new AbortController()
    const [busy] = await Promise.all([rehearse().finally(() => stop.abort()), keepWriting(cluster, seed, stop.signal)])

    t.diagnostic(JSON.stringify([atRest.Answers, busy.Answers]))
    const problems = ({ Findings }: Verdict) =>
      Findings.flatMap(({ Check, Evidence }) => (Check.startsWith('features') ? [] : Evidence))
    assert.deepEqual({ atRest: problems(atRest), busy: problems(busy) }, { atRest: [], busy: [] })
    for (const [subject, { Same, Documented }] of Object.entries(atRest.Subjects))
      assert.ok(Same + Documented > 0, subject)
    assert.ok(busy.Answers.Changed > atRest.Answers.Changed)
  })
}
