import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConsulError, errorFromText } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import { renewLease } from './renewal.ts'

const ARGS = { Node: 'tasks', CheckID: 'lease', Status: 'passing', Output: '' } as const

/** @returns the methods that were called, and then the outcome */
async function renew(extension: string | Error): Promise<string[]> {
  const steps: string[] = []
  const call = async (method: string) => {
    steps.push(method)
    if (method === 'Agentless.Renew') return { Outcome: 'renewed' }
    if (extension instanceof Error) throw extension
    return { Outcome: extension }
  }
  const outcome = await renewLease({ call, peek: () => undefined } as Caller, ARGS).then(
    ({ Outcome }) => Outcome,
    (error: Error) => error.message,
  )
  return [...steps, outcome]
}

test('a renewal becomes a write only if the leader asks for one', async () => {
  for (const outcome of ['renewed', 'unknown', 'no-ttl'])
    assert.deepEqual(await renew(outcome), ['Agentless.Extend', outcome])
  assert.deepEqual(await renew(new ConsulError('no-leader')), ['Agentless.Extend', 'No cluster leader'])
  assert.deepEqual(await renew('needs-write'), ['Agentless.Extend', 'Agentless.Renew', 'renewed'])
})

test('a leader without the method gets a write', async () => {
  const unknown = errorFromText("rpc: can't find method Agentless.Extend")
  assert.deepEqual(await renew(unknown), ['Agentless.Extend', 'Agentless.Renew', 'renewed'])
})
