/** The KV pages of a client agent in front of a Consul server, which has no pages, expiry or history. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { connect } from '../../../src/api/index.ts'
import { MANAGEMENT, missing, secured } from '../../support/secured.ts'
import { browsing, skip } from './browser.ts'
import { FLAGS } from './kv-pages.ts'

const kind = missing('1.16.4') ? '1.8.7' : '1.16.4'
const { open, errors } = browsing()

test(`keys can be listed, edited and copied with Consul ${kind}`, {
  skip: skip || missing(kind),
  timeout: 200_000,
}, async () => {
  const cluster = secured()
  after(() => cluster.stop())
  const server = await cluster.start({ kind, name: 'server', server: true })
  const client = await cluster.start({
    kind: 'ours',
    name: 'client',
    lan: [server],
    settings: { ui_config: { enabled: true } },
  })
  await cluster.until('writes work', async () => (await client.request('PUT', '/v1/kv/app/k', 'old')).status === 200)
  await cluster.until('the server has its node', async () =>
    (await client.request('GET', '/v1/catalog/nodes')).body.includes('"server"'),
  )
  const origin = `http://127.0.0.1:${client.ports.http}`
  const { kv } = connect({ address: origin, token: MANAGEMENT })
  const { ID } = await client.must<{ ID: string }>('PUT', '/v1/session/create', {
    Node: 'server',
    Checks: [],
    NodeChecks: [],
  })
  assert.ok(await kv.put('app/k', 'old', { acquire: ID, flags: FLAGS }))

  const localStorage = [{ name: 'proconsul.token', value: MANAGEMENT }]
  const page = await open(`${origin}/ui/dc1/kv/app/`, {
    storageState: { cookies: [], origins: [{ origin, localStorage }] },
  })
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  await page.getByRole('link', { name: 'k', exact: true }).click()
  await button('Save').waitFor()
  await page.getByLabel('Expiry').waitFor({ state: 'detached' })
  await page.getByLabel('Value').fill('new')
  await button('Save').click()
  await page.getByText('Saved', { exact: true }).waitFor()
  const { Value, Flags, Session, LockIndex } = (await kv.get('app/k')).value!
  assert.deepEqual([String(Buffer.from(Value)), Flags, Session, LockIndex], ['new', FLAGS, ID, 1])

  await button('Actions').click()
  await button('Copy').click()
  await page.getByLabel('New name').fill('app/copy')
  await page.getByRole('dialog').getByRole('button', { name: 'Copy' }).click()
  await page.waitForURL(/app\/copy\/edit$/)
  assert.equal((await kv.get('app/copy')).value?.Flags, FLAGS)

  await page.getByRole('navigation', { name: 'Key' }).getByRole('link', { name: 'History' }).click()
  await page.getByText('These servers keep no history').waitFor()
  await page.goto(`${origin}/ui/dc1/kv/?tab=deleted`)
  await page.getByText('These servers keep no history').waitFor()

  // Consul's index of the folder stays the same.
  await kv.delete('app/k')
  await page.goto(`${origin}/ui/dc1/kv/app/?filter=copy`)
  const found = page.getByRole('link', { name: 'copy', exact: true })
  await found.waitFor()
  await kv.delete('app', { recurse: true })
  await found.waitFor({ state: 'detached' })
  assert.deepEqual(errors, [])
})
