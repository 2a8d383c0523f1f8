import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Failure } from '../../../core/retry/rule.ts'
import { ConsulError, errorFromText } from '../../../model/errors.ts'
import { ConnectionLost } from '../../network/rpc/pool.ts'
import { failureOf } from './failures.ts'

const FAILURES: [Failure, Error][] = [
  ['unsent', new ConnectionLost('refused', false)],
  ['no-leader', new ConsulError('no-leader')],
  ['no-leader', errorFromText('raft apply failed: leadership transfer in progress')],
  ['no-leader', errorFromText('raft apply failed: please resubmit call for rechunking')],
  ['server-limit', new ConsulError('retry-elsewhere')],
  ['leader-limit', new ConsulError('retry-later')],
  ['unavailable', errorFromText(`${new ConsulError('retry-elsewhere').message}: overloaded`)],
  ['unavailable', new ConsulError('datacenter-unreachable')],
  ['unknown-method', errorFromText("rpc: can't find method Operator.Top")],
  ['unknown-outcome', new ConnectionLost('reset', true)],
  ['unknown-outcome', new ConsulError('leadership-lost')],
  ['unknown-outcome', new ConsulError('not-leader')],
  ['unknown-outcome', new ConsulError('shutting-down')],
  ['unknown-outcome', errorFromText('rpc error making call: leadership lost while committing log')],
  ['result', new ConsulError('permission-denied')],
  ['result', new ConsulError('refused', 'no')],
  ['result', new Error('a bug')],
]

test('an error tells whether its call may have run', () => {
  for (const [failure, error] of FAILURES) assert.equal(failureOf(error), failure, error.message)
})
