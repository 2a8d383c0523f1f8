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
