import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Enrollment } from '../../api/endpoints/enrollment.ts'
import type { Io } from '../command.ts'
import { follow } from './rotate.ts'

test('a step whose response was lost is printed too', async () => {
  const responses = [
    { Step: 'ca-add', Version: 1 },
    { Step: 'ca-use', Version: 2 },
    undefined,
    { Step: 'idle', Version: 4 },
  ]
  async function rotate() {
    const response = responses.shift()
    if (response === undefined) throw new Error('connection reset')
    return { ...response, Agents: 3, Removed: [], Lagging: [], LaggingCount: 0 }
  }
  const lines: string[] = []
  const io = { out: (line: string) => void lines.push(line) } as Io
  assert.equal(
    await follow(io, { rotate } as unknown as Enrollment, { kind: 'ca', force: false, timeoutMs: 60_000 }),
    0,
  )
  assert.deepEqual(lines.join('\n').match(/Step \d|has been replaced/g), [
    'Step 1',
    'Step 2',
    'Step 3',
    'has been replaced',
  ])
})

test('agents that have not enrolled are reported once, although the first response lacks them', async () => {
  const responses = [
    { Step: 'gossip-add', Version: 1, Unenrolled: 0 },
    { Step: 'gossip-use', Version: 2, Unenrolled: 1 },
    { Step: 'gossip-retire', Version: 3, Unenrolled: 1 },
    { Step: 'idle', Version: 4, Unenrolled: 0 },
  ]
  const rotate = async () => ({ ...responses.shift(), Agents: 2, Removed: [], Lagging: [], LaggingCount: 0 })
  const lines: string[] = []
  const io = { out: (line: string) => void lines.push(line) } as Io
  await follow(io, { rotate } as unknown as Enrollment, { kind: 'gossip', force: false, timeoutMs: 60_000 })
  assert.equal(lines.filter((line) => line.includes('1 of the agents have not enrolled')).length, 1)
})
