/** `consul doctor` compares a running agent with its configuration files. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { seededRandom } from '../../../src/base/random.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import { type Agent, startAgent } from '../../../src/index.ts'
import type { Report } from '../../../src/tools/doctor/report.ts'

const folder = mkdtempSync(join(tmpdir(), 'doctor-files-'))
const write = (text: string) => writeFileSync(join(folder, 'agent.hcl'), text)
let agent: Agent

async function doctor(...args: string[]): Promise<string[]> {
  const { out } = await run(['doctor', '-format=json', ...args], { env: { CONSUL_HTTP_ADDR: agent.http } })
  return (JSON.parse(out) as Report).Findings.map(({ Summary }) => Summary)
}

before(async () => {
  const ports = { http: 0, dns: -1, server: 0, serf_lan: 0, serf_wan: -1 }
  agent = await startAgent({ args: [`-config-dir=${folder}`], config: { node_name: 'a', ports } })
  await agent.ready
})
after(async () => {
  await agent.stop()
  rmSync(folder, { recursive: true })
})

const LINES = {
  log_level: 'log_level = "error"',
  node_meta: 'node_meta { rack = "1" }',
  'dns_config.only_passing': 'dns_config { only_passing = true }',
  session_ttl_min: 'session_ttl_min = "1s"',
  'limits.kv_max_value_size': 'limits { kv_max_value_size = 9999 }',
}
const NEED_A_RESTART = ['session_ttl_min', 'limits.kv_max_value_size']

test('after any edits and reloads, exactly the keys that are not in effect are named', async () => {
  const random = seededRandom(1)
  const keys = Object.keys(LINES) as (keyof typeof LINES)[]
  let inEffect: string[] = []
  for (let round = 0; round < 10; round++) {
    const written = keys.filter(() => random.float() < 0.4)
    write(written.map((key) => LINES[key]).join('\n'))
    if (random.float() < 0.5) {
      await agent.reload()
      inEffect = written.filter((key) => !NEED_A_RESTART.includes(key))
    }
    const summaries = await doctor()
    for (const key of keys) {
      const need = NEED_A_RESTART.includes(key) ? /needs a restart/ : /not reloaded/
      assert.match(
        summaries.find((each) => each.includes(key)) ?? '',
        written.includes(key) === inEffect.includes(key) ? /^$/ : need,
      )
    }
  }
  write('')
  await agent.reload()
  assert.deepEqual(await doctor(), [])
})

test('a file that has become invalid is found, without its secret', async () => {
  const secret = 'abcdef01-0000-4000-8000-000000000001'
  write(`acl { tokens { agent = ${secret} } }`)
  const [first = ''] = await doctor()
  assert.match(first, /^a cannot load its configuration files: .*agent\.hcl/)
  assert.ok(!first.includes(secret.slice(0, 8)), first)
  write('')
})

test('files that the agent does not read are found', async () => {
  const other = join(folder, 'other')
  mkdirSync(other)
  writeFileSync(join(other, 'web.hcl'), 'service { name = "web" }\ndomain = "example"')
  assert.deepEqual(await doctor(`-config-dir=${other}`, '--', '-dev'), [
    `a does not run with the domain and service web of ${other}.`,
  ])
})
