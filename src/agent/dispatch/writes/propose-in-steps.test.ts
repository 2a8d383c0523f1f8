import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Slices } from '../../../base/slices.ts'
import type { Proposed } from '../../../core/methods/table.ts'
import { SLICE_MS, withScheduler } from '../../../host/scheduler.ts'
import type { Command } from '../../../model/command.ts'
import { completeEntry } from '../../../model/config-entries/config-entry.ts'
import { encodeCommand } from '../../../wire/raft/command.ts'
import { proposeInSteps } from './propose-in-steps.ts'

const Paths = Array.from({ length: 20_000 }, (_, n) => ({ Path: `/${n}` }))
const Entry = completeEntry({ Kind: 'service-defaults', Name: 'web', Expose: { Paths } })
const upsert = (): Command => ({ type: 'ConfigEntry', body: { Op: 'upsert', Entry } })

function* steps(command: Command): Slices<Proposed<'ConfigEntry.Apply'>> {
  yield
  return { command }
}

/** Each step uses up a time slice. */
function slowLoop() {
  let now = 0
  const loop = withScheduler({
    ticks: 0,
    now: () => (now += SLICE_MS),
    soon(run: () => void) {
      loop.ticks++
      setImmediate(run)
    },
  })
  return loop
}

test('a large config entry is encoded over several ticks, to the same bytes', async () => {
  const [loop, command] = [slowLoop(), upsert()]
  await proposeInSteps(loop, { ready: true }, steps(command))
  assert.ok(loop.ticks >= 6, `${loop.ticks} ticks`)
  assert.ok(Buffer.from(encodeCommand(command)).equals(encodeCommand(upsert())))
})

test('a write fails if the leadership is lost between its steps', async () => {
  const leader = { ready: true }
  const proposal = proposeInSteps(slowLoop(), leader, steps(upsert()))
  leader.ready = false
  await assert.rejects(proposal, { code: 'no-leader' })
})
