/** Leaf certificates are signed once, and renewed before they expire or when the CA root changes. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { LIFE_MS, setUpLeafCerts } from './leaf-certs.testing.ts'

suite('leaf certificates', () => {
  test('are signed once per service and token', async () => {
    const { get, signed } = setUpLeafCerts()
    const [one, same] = await Promise.all([get(), get()])
    assert.equal(one.issued, same.issued)
    assert.equal(one.issued.PrivateKeyPEM, 'key')
    await get({ token: 'other' })
    await get({ service: 'db' })
    const id = (service: string) => `spiffe://x.consul/ns/default/dc/dc1/svc/${service}`
    assert.deepEqual(signed, [id('web'), id('web'), id('db')])
  })

  test('of another datacenter are signed there, and cached apart', async () => {
    const { get, signed } = setUpLeafCerts()
    for (const datacenter of ['dc2', 'dc1', 'dc2', '']) await get({ datacenter })
    assert.deepEqual(
      signed,
      ['dc2', 'dc1'].map((dc) => `spiffe://x.consul/ns/default/dc/${dc}/svc/web`),
    )
  })

  test('are dropped after three days without a request', async () => {
    const { get, advance, setRateLimited } = setUpLeafCerts()
    await get()
    await advance(LIFE_MS)
    await get({ service: 'db' })
    setRateLimited(true)
    // A cached certificate would be served in spite of the limit.
    await assert.rejects(get(), { message: /^Rate limit reached/ })
  })

  test('are renewed between 60 and 90 percent of their lifetime, for blocking and plain requests', async () => {
    const { get, advance, signed } = setUpLeafCerts()
    const { issued } = await get()
    const next = get({ index: issued.ModifyIndex, waitMs: LIFE_MS })
    await advance(0.6 * LIFE_MS - 1)
    assert.equal(signed.length, 1)
    await advance(0.3 * LIFE_MS + 1)
    assert.equal((await next).issued.ModifyIndex, issued.ModifyIndex + 1)
    assert.equal(signed.length, 2)
    await advance(0.95 * LIFE_MS)
    await get()
    assert.equal(signed.length, 3)
  })

  test('after a root rotation are renewed at once for plain requests, and within 30 seconds for blocking ones', async () => {
    const { get, advance, rotate, signed } = setUpLeafCerts()
    const { issued } = await get()
    const next = get({ index: issued.ModifyIndex })
    await advance(0)
    await rotate()
    assert.equal(signed.length, 1)
    await advance(30_000)
    assert.equal((await next).issued.ModifyIndex, issued.ModifyIndex + 1)
    await rotate()
    assert.equal((await get()).hit, false)
    assert.equal(signed.length, 2)
  })

  test('reach a blocking request as soon as a plain request has renewed them', async () => {
    const { get, advance, rotate } = setUpLeafCerts()
    const { issued } = await get()
    const woken: unknown[] = []
    void get({ index: issued.ModifyIndex }).then((result) => woken.push(result.issued))
    await advance(0)
    await rotate()
    const renewed = await get()
    await advance(0)
    assert.deepEqual(woken, [renewed.issued])
  })

  test('are kept while signing is rate-limited, but the first request fails', async () => {
    const { get, advance, setRateLimited } = setUpLeafCerts()
    setRateLimited(true)
    await assert.rejects(get(), { message: /^Rate limit reached/ })
    setRateLimited(false)
    const { issued } = await get()
    setRateLimited(true)
    await advance(0.95 * LIFE_MS)
    assert.equal((await get()).issued, issued)
    setRateLimited(false)
    await advance(30_000)
    assert.notEqual((await get()).issued, issued)
  })

  test('blocking requests end at their timeout or on stop', async () => {
    const { get, advance, leaves } = setUpLeafCerts()
    const { issued } = await get()
    const late = get({ index: issued.ModifyIndex, waitMs: 1000 })
    await advance(1000)
    assert.equal((await late).issued, issued)
    const ended = get({ index: issued.ModifyIndex })
    await advance(0)
    leaves.stop()
    await assert.rejects(ended)
  })
})
