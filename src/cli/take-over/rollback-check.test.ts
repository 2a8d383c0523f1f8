/** Which settings `go-back` names and refuses, given the verdict and the version of the saved Consul. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Version } from '../../model/fields.ts'
import type { SettingFinding } from '../rollback/settings.ts'
import { judgeSettings } from './rollback-check.ts'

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
