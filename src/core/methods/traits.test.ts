import assert from 'node:assert/strict'
import { test } from 'node:test'
import { traitsOf } from '../../model/method-traits.ts'
import type { Method } from '../../model/rpc.ts'
import { METHOD_PERMISSIONS, NO_PERMISSIONS } from '../acl/required-permissions.ts'
import { methods } from './index.ts'

const ALL = Object.keys(methods) as Method[]

test('the traits of reads and writes agree with how the dispatcher runs them', () => {
  for (const method of ALL) {
    const { kind } = methods[method]
    const { server, retry, isShareable } = traitsOf(method)
    if (kind === 'write') assert.deepEqual([server, retry === 'hedged'], ['leader', false], method)
    else if (kind !== 'handler') assert.deepEqual([server, retry], ['leader-unless-stale', 'hedged'], method)
    if (isShareable) assert.equal(kind, 'read', method)
  }
})

test('a method that needs no permission takes only small arguments', () => {
  const tooLarge = (method: Method) =>
    METHOD_PERMISSIONS[method] === NO_PERMISSIONS && traitsOf(method).size !== 'small'
  assert.deepEqual(ALL.filter(tooLarge), [])
})

test('a name that is no method has traits too', () => {
  for (const name of ['Later.Method', 'constructor']) assert.equal(traitsOf(name as Method).retry, 'never')
})
