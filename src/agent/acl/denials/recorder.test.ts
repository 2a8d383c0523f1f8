/** What the recorder makes of a token that it cannot resolve. test/sim/denials.test.ts covers whole agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { ConsulError, type ErrorCode } from '../../../model/errors.ts'
import { DenialRecorder } from './recorder.ts'

const REQUESTER = { method: 'GET /v1/kv/a', token: 'secret' }

function failingWith(code: ErrorCode): DenialRecorder {
  const recorder = new DenialRecorder({ date: () => 0, log: silentLog })
  const resolveToken = () => {
    throw new ConsulError(code)
  }
  recorder.tokens = { resolveToken, defaultToken: () => '' }
  return recorder
}

test('a token counts as unknown only if the servers have said so', () => {
  const kinds = (['acl-not-found', 'no-leader'] as const).map((code) => {
    const recorder = failingWith(code)
    recorder.failed(REQUESTER, 'Permission denied')
    return recorder.record.list(0)[0]?.kind
  })
  assert.deepEqual(kinds, ['unknown-token', 'unresolved-token'])
})

test('an empty result that names nothing is no denial', () => {
  const recorder = failingWith('no-leader')
  recorder.foundNothing(REQUESTER, [], false)
  assert.deepEqual(recorder.record.list(0), [])
})
