/** Which copies of a first server's folder may found a cluster. */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { EnrollmentFolder, type NodeState } from './folder.ts'
import { createPermit, openPermit } from './permit.ts'

const root = mkdtempSync(join(tmpdir(), 'proconsul-permit-'))
after(() => rmSync(root, { recursive: true }))

const stateWith = (Permit?: string) => ({ Servers: [{ Node: 's1', RPC: '', Gossip: '' }], Permit }) as NodeState

function open(name: string, current: NodeState) {
  const own = { current, update: async (change: object) => void Object.assign(current, change) }
  const config = { nodeName: 's1', bootstrapExpect: 0 }
  return openPermit({ config, folder: new EnrollmentFolder(join(root, name)), own, log: silentLog })
}

test('a permit survives a move, but neither a copy nor its use', async () => {
  mkdirSync(join(root, 'written'))
  const permit = await createPermit(new EnrollmentFolder(join(root, 'written')))
  cpSync(join(root, 'written'), join(root, 'backup'), { recursive: true, preserveTimestamps: true })
  renameSync(join(root, 'written'), join(root, 'moved'))
  assert.equal((await open('backup', stateWith(permit))).hasPermit, false)
  const first = await open('moved', stateWith(permit))
  assert.equal(first.hasPermit, true)
  await first.spendPermit()
  assert.equal((await open('moved', stateWith(permit))).hasPermit, false)
})

test('a folder from 0.4.0 founds once', async () => {
  const state = stateWith()
  const first = await open('older', state)
  assert.equal(first.hasPermit, true)
  await first.spendPermit()
  assert.equal((await open('older', state)).hasPermit, false)
})
