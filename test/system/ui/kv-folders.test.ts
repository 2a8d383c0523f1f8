/** Folders and the history in a browser: long lists, search, moving trees, export and import, versions and restores. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import { skip } from './browser.ts'
import { FLAGS, kvPages } from './kv-pages.ts'

suite('folders and history', { skip, timeout: 400_000 }, () => {
  const kv = kvPages()
  const { visit, button, editor, link, text, answer, action, entry, stored } = kv
  const names = async (prefix: string) => (await kv.consul.kv.keys(prefix)).value
  const putMany = async (keys: readonly string[]) => {
    for (let at = 0; at < keys.length; at += 128)
      await kv.consul.txn(keys.slice(at, at + 128).map((Key) => ({ KV: { Verb: 'set', Key, Value: 'v' } })))
  }

  test('a folder of several pages is listed, and follows changes beyond its first page', async () => {
    await putMany(Array.from({ length: 2500 }, (_, n) => `long/${String(n).padStart(4, '0')}`))
    await visit('kv/long/')
    await kv.page.locator('table[aria-rowcount="2501"]').waitFor()
    assert.ok((await kv.page.getByRole('row').count()) < 100, 'only visible rows are rendered')
    await kv.consul.kv.put('long/last', 'v')
    await kv.page.locator('table[aria-rowcount="2502"]').waitFor()
    await link('0000').press('End')
    await link('last').waitFor()
  })

  test('searches, copies, renames, exports, deletes and imports a tree, keeping flags and expiry', async () => {
    // More keys than a transaction takes, and a value that is too large for one.
    const large = 'x'.repeat(450_000)
    await putMany(Array.from({ length: 70 }, (_, n) => `old/many/${n}`))
    await kv.consul.kv.put('old/one', 'a needle\r\n', { flags: FLAGS, expireAfter: '24h' })
    await kv.consul.kv.put('old/large', large, { flags: FLAGS })
    const assertComplete = async (folder: string) => {
      assert.equal((await names(folder)).length, 72)
      const [one, big] = [await entry(`${folder}one`), await entry(`${folder}large`)]
      assert.deepEqual([one?.Flags, big?.Flags, big?.Value.length], [FLAGS, FLAGS, large.length])
      assert.equal(Math.round((Date.parse(one!.ExpiresAt!) - Date.now()) / 3_600_000), 24)
    }
    await visit('kv/old/')
    await link('many/').waitFor()
    await kv.checkLooks()
    await kv.page.getByRole('searchbox').fill('NEEDLE')
    await text('1 of 72')
    await kv.page.locator('mark', { hasText: 'needle' }).waitFor()

    await action('Copy')
    await editor('New name').fill('copy')
    await answer('Copy')
    await kv.page.waitForURL(/kv\/copy\/$/)
    await assertComplete('copy/')
    await action('Rename')
    await editor('New name').fill('old/')
    await answer('Rename')
    await text('Nothing was written, because these keys exist')
    await editor('New name').fill('new/')
    await answer('Rename')
    await kv.page.waitForURL(/kv\/new\/$/)
    await assertComplete('new/')
    assert.deepEqual(await names('copy/'), [])

    const [download] = await Promise.all([kv.page.waitForEvent('download'), action('Export')])
    const buffer = readFileSync(await download.path())
    assert.match(String(buffer), new RegExp(`"flags": ${FLAGS},`))

    await action('Delete folder')
    await text('Delete folder new/ with 72 keys?')
    await kv.consul.kv.put('new/late', 'v')
    await answer('Delete')
    await text('Delete folder new/ with 73 keys?')
    await answer('Delete')
    await text('Deleted 73 keys.')
    assert.deepEqual(await names('new/'), [])

    await kv.consul.kv.put('new/many/1', 'newer')
    const importFile = () =>
      kv.page.locator('input[type=file]').setInputFiles({ name: 'kv.json', mimeType: 'application/json', buffer })
    await importFile()
    await answer('Import')
    await text('Imported 71 keys. Skipped 1 key that already existed: new/many/1')
    assert.equal(await stored('new/many/1'), 'newer')
    await assertComplete('new/')
    await kv.page.getByRole('dialog').waitFor({ state: 'detached' })
    await importFile()
    await kv.page.getByLabel('Overwrite existing keys').check()
    await answer('Import')
    await kv.page.getByRole('dialog').waitFor({ state: 'detached' })
    assert.equal(await stored('new/many/1'), 'v')
  })

  test('tree actions say that the token cannot read some keys', async () => {
    await putMany(['part/open', 'part/secret'])
    const token = await kv.ui.token('key_prefix "" { policy = "write" } key "part/secret" { policy = "deny" }')
    const page = await kv.open(kv.ui.url('kv/part/'), kv.ui.loggedIn(token.SecretID))
    const dialog = page.getByRole('dialog')
    for (const name of ['Copy', 'Rename', 'Export']) {
      await button('Actions', page).click()
      await button(name, page).click()
      await dialog.getByText('Your token may not read some keys').waitFor()
      if (name !== 'Export') await dialog.getByRole('button', { name: 'Cancel' }).click()
    }
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      dialog.getByRole('button', { name: 'Export' }).click(),
    ])
    assert.match(readFileSync(await download.path(), 'utf8'), /part\/open/)
    await page.context().close()
  })

  test('a name that is not UTF-8 is not copied, unlike one with a real U+FFFD', async () => {
    await kv.ui.must('PUT', '/v1/kv/latin/caf%E9', 1)
    await kv.consul.kv.put('real/\ufffd', 'v')
    const copy = async (folder: string) => {
      await visit(`kv/${folder}/`)
      await action('Copy')
      await editor('New name').fill(`${folder}2/`)
      await answer('Copy')
    }
    await copy('latin')
    await text('these names are not valid UTF-8')
    assert.deepEqual(await names('latin2/'), [])
    await copy('real')
    await kv.page.waitForURL(/real2/)
    assert.deepEqual(await names('real2/'), ['real2/\ufffd'])
  })

  test('explains that history is off, and turns it on', async () => {
    await kv.consul.kv.put('app/config', 'replicas = 1')
    const reader = await kv.ui.token('key_prefix "app/" { policy = "read" }')
    const page = await kv.open(kv.ui.url('kv/app/config/edit?tab=history'), kv.ui.loggedIn(reader.SecretID))
    await page.getByText('Setting one needs a token with operator:write.').waitFor()
    await page.context().close()

    await visit('kv/app/config/edit?tab=history')
    await button('Turn on history').click()
    await answer('Turn on')
    await kv.page.getByRole('table', { name: 'Versions' }).waitFor()
    const rules = (await kv.consul.kv.retention.list()).value
    assert.deepEqual(
      rules.map(({ Prefix, Versions }) => [Prefix, Versions]),
      [['app/', 20]],
    )
  })

  test('lists versions with their authors, compares any two, and restores one unless the key has changed', async () => {
    await kv.consul.kv.retention.set('app/', { versions: 20 })
    const deployer = await kv.ui.token('key_prefix "app/" { policy = "write" }')
    const { Policies } = await kv.ui.must<{ Policies: unknown }>('GET', `/v1/acl/token/${deployer.AccessorID}`)
    await kv.ui.must('PUT', `/v1/acl/token/${deployer.AccessorID}`, { Description: 'deploy job', Policies })
    const put = async (value: string, flags = 0n) => {
      await kv.consul.kv.put('app/size', value, { token: deployer.SecretID, flags })
      return (await entry('app/size'))!.ModifyIndex
    }
    const [first, second] = [await put('n = 1', FLAGS), await put('n = 2')]
    await visit('kv/app/size/edit?tab=history')
    await link('deploy job').first().waitFor()
    const third = await put('n = 3')
    const diff = (from: number, to: number) =>
      kv.page.getByRole('figure', { name: `Changes from version ${from} to ${to}` })
    await diff(second, third).locator('del', { hasText: 'n = 2' }).waitFor()
    await kv.page.getByLabel(`Compare from version ${first}`).check()
    await diff(first, third)
      .locator('del', { hasText: String(FLAGS) })
      .waitFor()
    await kv.checkLooks()

    await button(`Restore version ${first}`).click()
    await text(`Restore version ${first}?`)
    await put('n = 4')
    await answer('Restore')
    await text('Not restored')
    assert.equal(await stored('app/size'), 'n = 4')
    await button(`Restore version ${first}`).click()
    await answer('Restore')
    await kv.page.locator('table[aria-rowcount="6"]').waitFor()
    assert.deepEqual([await stored('app/size'), (await entry('app/size'))?.Flags], ['n = 1', FLAGS])
  })

  test('lists the deleted keys of a folder, restores them, and rolls the folder back', async () => {
    await kv.consul.kv.retention.set('trash/', { versions: 20 })
    for (const key of ['a', 'b', 'c/d', 'kept']) await kv.consul.kv.put(`trash/${key}`, key, { flags: FLAGS })
    await visit('kv/trash/?tab=deleted')
    await text('No deleted keys')
    for (const key of ['a', 'b', 'c/d']) await kv.consul.kv.delete(`trash/${key}`)
    await text('3 total')
    await kv.checkLooks()
    await button('Restore a').click()
    await button('Restore b').click()
    await button('Restore c/d').click()
    await text('No deleted keys')
    for (const key of ['a', 'b', 'c/d'])
      assert.deepEqual([await stored(`trash/${key}`), (await entry(`trash/${key}`))?.Flags], [key, FLAGS])

    await kv.consul.kv.delete('trash/a')
    await kv.consul.kv.put('trash/kept', 'later')
    await button('Roll the folder back to before the deletion of a').click()
    await text('creates 1 key, changes 1 and deletes 0')
    await answer('Roll back')
    await text('No deleted keys')
    assert.deepEqual([await stored('trash/a'), await stored('trash/kept')], ['a', 'kept'])
  })
})
