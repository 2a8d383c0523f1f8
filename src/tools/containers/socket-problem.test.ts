import assert from 'node:assert/strict'
import { tmpdir } from 'node:os'
import { test } from 'node:test'
import { denialOf, socketProblem } from './socket-problem.ts'

test("a denial is blamed on the socket's mode only if that explains it", () => {
  const socket = { uid: 0, gid: 999, mode: 0o660 }
  const user = { uid: 1000, groups: [1000], label: 'unconfined' }
  const container = { uid: 0, groups: [0], label: 'system_u:system_r:container_t:s0:c1,c2' }
  assert.equal(denialOf(socket, user), 'mode')
  assert.equal(denialOf(undefined, user), 'mode')
  assert.equal(denialOf(socket, { ...user, groups: [1000, 999] }), 'confined')
  assert.equal(denialOf(socket, container), 'confined')
  assert.equal(denialOf(undefined, container), 'confined')
})

test('a folder in place of the socket is named', () => {
  assert.equal(socketProblem(Object.assign(new Error(), { code: 'ECONNREFUSED' }), tmpdir()), 'folder')
})
