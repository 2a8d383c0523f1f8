/** Contenders that retry without a pause do not get a lock during its lock delay. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inDatacenter } from './agents/datacenter.ts'

const NODE = { Node: 'n', Address: '10.0.0.1' }
const withCheck = (Status: string) => ({ ...NODE, Check: { Name: 'c', Status } })

test('the lock delay holds however the session ends', () =>
  inDatacenter(3, async (dc) => {
    const session = async (body: object) => (await dc.json<{ ID: string }>('PUT /v1/session/create', body)).ID
    const ends: Record<string, (id: string) => Promise<unknown>> = {
      destroyed: (id) => dc.json(`PUT /v1/session/destroy/${id}`),
      critical: () => dc.json('PUT /v1/catalog/register', withCheck('critical')),
      deregistered: () => dc.json('PUT /v1/catalog/deregister', NODE),
    }
    await dc.json('PUT /v1/catalog/register', { ...NODE, Node: 'other' })
    const contender = await session({ Node: 'other', NodeChecks: [] })
    for (const [key, end] of Object.entries(ends)) {
      await dc.json('PUT /v1/catalog/register', withCheck('passing'))
      const holder = await session({ Node: 'n', NodeChecks: ['c'], LockDelay: '2s' })
      const acquire = (id: string) => dc.json<boolean>(`PUT /v1/kv/${key}?acquire=${id}`)
      assert.equal(await acquire(holder), true)
      const attempts = Array.from({ length: 60 }, (_, n) => dc.sleep(n / 2).then(() => acquire(contender)))
      await end(holder)
      assert.ok(!(await Promise.all(attempts)).includes(true), key)
      await dc.sleep(2000)
      assert.equal(await acquire(contender), true)
    }
  }))
