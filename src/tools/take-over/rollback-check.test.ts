/** What `go-back` names and refuses, given the saved Consul's verdict and version, and that its check never hangs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Version } from '../../model/fields.ts'
import type { SettingFinding } from '../migrate/rollback/settings.ts'
import type { TakeOverRecord } from './facts.ts'
import { checkBeforeRollback, judgeSettings } from './rollback-check.ts'
import type { Session } from './session.ts'

const VALID = 'Configuration is valid!'
const failed = (reason: string) => `consul validate failed: Config validation failed: ${reason}`
const later: SettingFinding = { standing: 'fails', subject: 'a.hcl', says: 'remove acl.tokens.dns' }

function judged(found: SettingFinding[], validated: string | undefined, consul: Version = [1, 16]) {
  const { findings, isFatal } = judgeSettings(found, validated, consul)
  return [findings.length, isFatal]
}

test('a key of a later version counts only if the saved Consul lacks it', () => {
  assert.deepEqual(judged([later], failed('failed to parse a.hcl: invalid config key acl.tokens.dns')), [1, true])
  assert.deepEqual(judged([later], VALID), [0, false])
  assert.deepEqual(judged([{ ...later, isFlag: true }], VALID), [1, false])
  assert.deepEqual(judged([{ ...later, isFlag: true }], VALID, [1, 20]), [0, false])
})

test('our own keys are refused in a flag too, whatever the version', () => {
  assert.deepEqual(judged([{ ...later, isOwn: true, isFlag: true }], undefined, [2, 0]), [1, true])
})

test("an error of Consul's validate counts only if no flag can correct it", () => {
  assert.deepEqual(judged([], failed('data_dir cannot be empty')), [0, false])
  assert.deepEqual(judged([], failed('config_entries.bootstrap[0]: invalid config entry kind: x')), [1, true])
})

test('the check gives up at its deadline or after an interrupt, says so, and refuses nothing', async (t) => {
  // Stands for the connection that hangs, since the deadline alone does not keep a process running.
  const connection = setInterval(() => {}, 60_000)
  t.after(() => clearInterval(connection))
  const user = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 }
  const plan = { executable: '/nonexistent/consul', newDir: '/nonexistent/data', owner: user, isServer: true }
  const check = {
    record: { plan, otherServers: [] } as unknown as TakeOverRecord,
    launch: { args: [], env: {}, workingDirectory: '/' },
    user,
    health: () => new Promise<never>(() => {}),
    validated: undefined,
  }
  for (const [signal, reason] of [
    [new AbortController().signal, /^no result within 0.05s/],
    [AbortSignal.abort(), /aborted/],
  ] as const) {
    const { findings, isFatal } = await checkBeforeRollback({ signal } as Session, check, 50)
    assert.match(findings.find(({ subject }) => subject === "the cluster's data")!.says, reason)
    assert.equal(isFatal, false)
  }
})
