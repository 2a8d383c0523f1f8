/** Open pages survive elections and restarts of the agent that serves them, without losing typed text. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { type Quorum, type QuorumServer, startQuorum } from '../../support/quorum.ts'
import { browsing, skip } from './browser.ts'

suite('pages during an outage', { skip, timeout: 240_000 }, () => {
  const { open, errors } = browsing()
  let quorum: Quorum
  let own: QuorumServer
  let editing: Page
  let watching: Page
  /** A page that shows an unchanging key. */
  let reading: Page
  before(async () => {
    quorum = await startQuorum(['ours', 'ours', 'ours'], { settings: { ui_config: { enabled: true } } })
    const leader = await quorum.leader()
    own = quorum.servers.find((server) => server !== leader)!
    await own.ask('PUT', '/v1/kv/app', 'old')
    const root = `http://${own.host}:24000/ui/dc1/`
    editing = await open(`${root}kv/app/edit`)
    await editing.getByLabel('Value').fill('typed by hand')
    watching = await open(`${root}kv/`)
    await watching.getByRole('link', { name: 'app' }).waitFor()
    reading = await open(`${root}kv/started/${own.name}/edit`)
    await reading.getByText('yes').waitFor()
  })
  after(() => quorum?.stop())

  /** Waits until a new key is listed and no page shows an error. */
  const assertRecovered = async (key: string) => {
    await quorum.until('writes work', async () => (await own.ask('PUT', `/v1/kv/${key}`, 'x')).body.trim() === 'true')
    await watching.getByRole('link', { name: key }).waitFor()
    for (const page of [editing, watching, reading]) {
      await page.getByText('The agent is not responding').waitFor({ state: 'detached' })
      await page.getByRole('alert').waitFor({ state: 'detached' })
    }
    assert.equal(await editing.getByLabel('Value').textContent(), 'typed by hand')
  }

  test('recover after the leader is killed', async () => {
    await (await quorum.leader()).kill()
    await assertRecovered('after-election')
  })

  test('recover after the agent restarts, and save the text typed meanwhile', async () => {
    quorum.servers.find(({ up }) => !up)!.start()
    await quorum.leader()
    await own.kill()
    for (const page of [editing, watching, reading]) await page.getByText('The agent is not responding').waitFor()
    await watching.getByRole('link', { name: 'app' }).waitFor()
    await editing.getByRole('button', { name: 'Save' }).click()
    await editing.getByRole('alert').waitFor()
    // Navigate to a page whose module is not loaded yet.
    await reading.getByRole('link', { name: 'Nodes' }).click()
    own.start()
    await editing.getByText('The agent is not responding').waitFor({ state: 'detached' })
    await quorum.until('writes work', async () => (await own.ask('PUT', '/v1/kv/x', 'x')).body.trim() === 'true')
    await editing.getByRole('button', { name: 'Save' }).click()
    await editing.getByText('Saved', { exact: true }).waitFor()
    await quorum.until('it is stored', async () => (await own.ask('GET', '/v1/kv/app?raw')).body === 'typed by hand')
    await reading.getByRole('link', { name: own.name }).waitFor()
    await assertRecovered('after-restart')
    assert.deepEqual(errors, [])
  })
})
