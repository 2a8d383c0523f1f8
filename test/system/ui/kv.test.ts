/**
 * KV pages in a browser: creating, concurrent editing, renaming, deleting and undo, with arbitrary names and values.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'

suite('KV pages', { skip, timeout: 180_000 }, () => {
  const { open, errors } = browsing()
  let agent: AgentProcess
  let root = ''
  const put = (key: string, value: string) =>
    agent.http('PUT', `/v1/kv/${key.split('/').map(encodeURIComponent).join('/')}`, value)
  const stored = async (key: string) => (await agent.http('GET', `/v1/kv/${key}?raw`)).body
  before(async () => {
    agent = await startAgentProcess(['-dev', '-node=x'])
    await settled(agent)
    root = `http://127.0.0.1:${agent.ports.http}/ui/dc1/kv/`
  })
  after(() => agent?.kill())

  test('creates and edits a key, and stays in the editor after saving', async () => {
    const page = await open(root)
    await page.getByLabel('New key, or folder/').fill('app/settings.json')
    await page.getByRole('button', { name: 'Create' }).click()
    await page.getByLabel('Value').fill('{"colour": ')
    await page.getByText(/JSON/).waitFor()
    await page.getByLabel('Value').fill('{"colour": "green"}')
    await page.getByRole('button', { name: 'Save' }).click()
    await page.getByText('Saved').waitFor()
    assert.equal(await stored('app/settings.json'), '{"colour": "green"}')
    await page.getByLabel('Value').fill('{"colour": "red"}')
    await page.getByLabel('Value').press('Control+s')
    while ((await stored('app/settings.json')) !== '{"colour": "red"}') await page.waitForTimeout(20)
    await checkAccessible(page)
  })

  test('highlights and validates JSON, YAML and HCL while typing', async () => {
    const page = await open(root, { colorScheme: 'dark' })
    for (const [name, wrong, right] of [
      ['typed.yaml', 'a: [1', 'a:\n  - 1 # one\n  - "two"'],
      ['typed.hcl', 'a = {', 'a {\n  b = "c" # d\n  e = [1, true]\n}'],
      ['typed.json', '{"a": ', '{\n  "a": [1, "b", null]\n}'],
    ] as const) {
      await page.goto(`${root}${name}?edit=1`)
      await page.getByLabel('Value').fill(wrong)
      await page.locator('.editor p.warning').waitFor()
      await page.getByLabel('Value').fill(right)
      await page.getByText(`${name.slice(6).toUpperCase()} · `).waitFor()
      assert.ok((await page.getByLabel('Value').locator('span').count()) >= 3, 'the text is highlighted')
      await checkAccessible(page)
      await page.getByRole('button', { name: 'Save' }).click()
      await page.getByText('Saved').waitFor()
      assert.equal(await stored(name), right)
    }
  })

  test('shows a concurrent write as a conflict instead of overwriting it', async () => {
    await put('both', 'first')
    const [mine, theirs] = [await open(`${root}both?edit=1`), await open(`${root}both?edit=1`)]
    await mine.getByLabel('Value').fill('mine')
    await theirs.getByLabel('Value').fill('theirs')
    await theirs.getByRole('button', { name: 'Save' }).click()
    await mine.getByRole('alert').getByText('Someone else').waitFor()
    await mine.locator('pre', { hasText: 'theirs' }).waitFor()
    await mine.getByRole('button', { name: 'Save', exact: true }).click()
    assert.equal(await stored('both'), 'theirs')
    await mine.getByRole('button', { name: 'Keep mine' }).click()
    await mine.getByRole('button', { name: 'Save', exact: true }).click()
    await mine.getByText('Saved').waitFor()
    assert.equal(await stored('both'), 'mine')
  })

  test('shows an expiry, and warns before a write that clears it', async () => {
    await agent.http('PUT', '/v1/kv/brief/k?expire-after=24h', 'v')
    const expiry = async () => JSON.parse((await agent.http('GET', '/v1/kv/brief/k')).body)[0].ExpiresAt
    const time = await expiry()
    const page = await open(`${root}brief/`)
    await page.getByText('This folder').click()
    await page.getByLabel('New path of this folder').fill('lasting')
    const question = page.waitForEvent('dialog').then(async (dialog) => {
      await dialog.dismiss()
      return dialog.message()
    })
    await page.getByRole('button', { name: 'Rename' }).click()
    assert.equal(await question, '1 key will be written without its expiry.')
    await page.goto(`${root}brief/k`)
    await page.getByRole('definition').getByText(time).waitFor()
    await page.getByRole('link', { name: 'Edit' }).click()
    const warning = page.getByText(`This key expires at ${time}. Saving clears the expiry.`)
    await warning.waitFor()
    await checkAccessible(page)
    await page.getByLabel('Value').fill('w')
    await page.getByRole('button', { name: 'Save' }).click()
    await warning.waitFor({ state: 'detached' })
    assert.equal(await expiry(), undefined)
  })

  test('handles special characters in keys and values', async () => {
    const odd = 'odd/a b%20<i>/ü?#&😀'
    await put(odd, '<script>document.title = "run"</script>')
    await put('odd/bytes', '\u0000\u0001')
    const page = await open(`${root}odd/`)
    await page.getByRole('link', { name: 'a b%20<i>/' }).click()
    await page.getByRole('link', { name: 'ü?#&😀' }).click()
    await page.getByText('<script>document.title').waitFor()
    assert.doesNotMatch(await page.title(), /run/)
    await page.goto(`${root}odd/bytes`)
    await page.getByText('2 bytes of binary data').waitFor()
  })

  test('a folder too large to stream is shown, scrolls, and can be refreshed', async () => {
    const put = async (from: number) => {
      const ops = Array.from({ length: 128 }, (_, n) => ({
        KV: { Verb: 'set', Key: `long/${String(from + n).padStart(5, '0')}${'x'.repeat(1000)}`, Value: '' },
      }))
      assert.equal((await agent.http('PUT', '/v1/txn', JSON.stringify(ops))).status, 200)
    }
    for (let from = 0; from < 40 * 128; from += 128) await put(from)
    const page = await open(`${root}long/`)
    await page.getByRole('link', { name: '00000x' }).waitFor()
    await page.keyboard.press('End')
    await page.getByRole('link', { name: '05119x' }).waitFor()
    assert.ok((await page.getByRole('listitem').count()) < 100, 'only visible rows are rendered')
    await put(40 * 128)
    await page.getByRole('button', { name: 'Refresh' }).click()
    await page.locator('li[aria-setsize="5248"]').first().waitFor()
    await page.keyboard.press('End')
    await page.getByRole('link', { name: '05247x' }).waitFor()
  })

  test('searches, renames, deletes and restores a folder', async () => {
    await put('old/one', 'needle')
    await put('old/two', 'hay')
    const page = await open(`${root}old/`)
    page.on('dialog', (dialog) => void dialog.accept())
    await page.getByRole('searchbox').fill('needle')
    await page.getByText('1 of 2').waitFor()
    await page.getByRole('searchbox').fill('')
    await page.getByText('This folder').click()
    await page.getByLabel('New path of this folder').fill('new')
    await page.getByRole('button', { name: 'Rename' }).click()
    await page.waitForURL(/kv\/new\/$/)
    await page.getByRole('link', { name: 'one' }).waitFor()
    assert.equal((await agent.http('GET', '/v1/kv/old/?keys')).status, 404)
    await page.getByRole('button', { name: 'Delete' }).click()
    await page.getByRole('button', { name: 'Undo' }).click()
    await page.getByRole('link', { name: 'two' }).waitFor()
    assert.equal(await stored('new/one'), 'needle')
    assert.deepEqual(errors, [])
  })
})
