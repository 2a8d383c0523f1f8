/** Editing a key or a prepared query in a browser: exact values, conflicts, locks, expiry and URLs. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { skip } from './browser.ts'
import { FLAGS, kvPages } from './kv-pages.ts'

suite('editing keys', { skip, timeout: 400_000 }, () => {
  const kv = kvPages()
  const { visit, button, editor, link, text, answer, entry, stored, saved } = kv
  const save = async () => {
    await button('Save').click()
    await saved()
  }
  const conflict = () => kv.page.getByRole('region', { name: 'Conflict' })

  test('creates keys and folders, and never overwrites', async () => {
    await kv.consul.kv.put('new/taken', 'theirs')
    await visit('kv/new/create')
    await editor('Key or folder').fill('taken')
    await editor().fill('mine')
    await button('Create').click()
    await conflict().getByText('This already exists').waitFor()
    assert.equal(await button('Overwrite with my version').count(), 0)
    await kv.checkLooks()
    await editor('Key or folder').fill('free')
    await editor('Flags').fill('18446744073709551616')
    await text('Enter a whole number')
    await editor('Flags').fill('18446744073709551615')
    await button('Create').click()
    await kv.page.waitForURL(/kv\/new\/free\/edit$/)
    assert.deepEqual([await stored('new/taken'), await stored('new/free')], ['theirs', 'mine'])
    assert.equal((await entry('new/free'))?.Flags, 2n ** 64n - 1n)

    await visit('kv/create')
    await editor('Key or folder').fill('made/')
    await kv.page.keyboard.press('Enter')
    await text('This folder is empty')
    assert.equal(await stored('made/'), '')
  })

  test('an edit keeps flags, line endings, a BOM and a missing final newline', async () => {
    await kv.consul.kv.put('exact', '\ufeffone\r\ntwo\nthree\r\nfour\rfive', { flags: FLAGS })
    await visit('kv/exact/edit')
    await text('5 lines · BOM')
    assert.equal(await kv.page.getByLabel('Line endings').inputValue(), 'mixed')
    assert.equal(await editor('Flags').inputValue(), String(FLAGS))
    await button('Save').waitFor()
    await editor().focus()
    await kv.page.keyboard.press('End')
    await kv.page.keyboard.type('!\nnew')
    await kv.page.keyboard.press('Control+s')
    await saved()
    assert.equal(await stored('exact'), '\ufeffone!\r\nnew\r\ntwo\nthree\r\nfour\rfive')
    assert.equal((await entry('exact'))?.Flags, FLAGS)
  })

  test('a binary value stays intact', async () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, n) => n)
    await kv.consul.kv.put('binary', bytes)
    await visit('kv/binary/edit')
    await text('shown in base64')
    await editor('Flags').fill('1')
    await save()
    const { Value, Flags } = (await entry('binary'))!
    assert.deepEqual([Value, Flags], [bytes, 1n])
    await editor().fill('*')
    await text('not valid base64')
    assert.equal(await button('Save').isDisabled(), true)
    await button('Discard changes').click()
  })

  test('the language can be chosen, and a syntax warning does not block saving', async () => {
    await kv.consul.kv.put('settings', '[server]\nport = 80\n')
    await visit('kv/settings/edit')
    const language = kv.page.getByRole('main').getByLabel('Language')
    const warning = kv.page.locator('.editor-warning')
    await editor().locator('span', { hasText: 'port' }).waitFor()
    assert.deepEqual([await language.inputValue(), await warning.count()], ['ini', 0])
    for (const [name, wrong, right] of [
      ['yaml', 'a: [1', 'a: 1\n---\na: 2'],
      ['hcl', 'a = {', 'a {\n  b = "c"\n}'],
      ['xml', '<a><b></a>', '<a><b/></a>'],
      ['json', '{"a": ', '{"a": 1}'],
    ] as const) {
      await language.selectOption(name)
      await editor().fill(wrong)
      await warning.waitFor()
      await save()
      assert.equal(await stored('settings'), wrong)
      await editor().fill(right)
      await warning.waitFor({ state: 'detached' })
    }
    await button('Discard changes').click()
  })

  test('a concurrent change is shown as a diff, and can be merged, overwritten or taken', async () => {
    const put = (value: string) => kv.consul.kv.put('both', value)
    await put('a = 1\nb = 1\nc = 1')
    await visit('kv/both/edit')
    await editor().fill('a = 2\nb = 1\nc = 1')
    await put('a = 1\nb = 1\nc = 3')
    await button('Save').click()
    await conflict()
      .getByRole('figure', { name: 'Changes since you opened it' })
      .locator('ins', { hasText: 'c = 3' })
      .waitFor()
    assert.equal(await stored('both'), 'a = 1\nb = 1\nc = 3')
    await kv.checkLooks()
    await button('Merge both').click()
    await conflict().waitFor({ state: 'detached' })
    await kv.page.keyboard.press('Control+s')
    await saved()
    assert.equal(await stored('both'), 'a = 2\nb = 1\nc = 3')

    await editor().fill('mine')
    await put('theirs')
    await button('Overwrite with my version').click()
    await saved()
    assert.equal(await stored('both'), 'mine')

    await editor().fill('dropped')
    await put('taken')
    await button('Discard my changes').click()
    await editor().getByText('taken').waitFor()

    await editor().fill('again')
    await kv.consul.kv.delete('both')
    await conflict().getByText('This was deleted').waitFor()
    await button('Create it again').click()
    await saved()
    assert.equal(await stored('both'), 'again')
  })

  test('a write just before the save is not overwritten, and a lost response is recovered', async () => {
    const isPut = (url: URL) => url.pathname === '/v1/kv/race' && url.searchParams.has('cas')
    await kv.consul.kv.put('race', 'first')
    await visit('kv/race/edit')
    await editor().fill('mine')
    let requests = 0
    await kv.page.route(isPut, async (route) => {
      if (++requests === 1) {
        await kv.consul.kv.put('race', 'theirs')
        return route.continue()
      }
      await route.fetch()
      await route.abort()
    })
    await kv.page.evaluate("for (const _ of [1, 2]) document.querySelector('.draft-form').requestSubmit()")
    await conflict().waitFor()
    assert.equal(await stored('race'), 'theirs')
    await button('Overwrite with my version').click()
    await saved()
    assert.deepEqual([await stored('race'), requests], ['mine', 2])
    await kv.page.unroute(isPut)
  })

  test('saving keeps the lock and the expiry, which can be changed; the session can be invalidated', async () => {
    const session = await kv.consul.session.create({ Name: 'worker' })
    await kv.consul.kv.put('held', 'old', { acquire: session, flags: FLAGS, expireAfter: '24h' })
    const before = (await entry('held'))!
    const shiftMs = async () => Date.parse((await entry('held'))!.ExpiresAt!) - Date.parse(before.ExpiresAt!)
    await visit('kv/held/edit')
    await link('dc1-client').waitFor()
    await editor().fill('new')
    await save()
    const { Session, LockIndex, Flags } = (await entry('held'))!
    assert.deepEqual([await stored('held'), Session, LockIndex, Flags], ['new', session, 1, FLAGS])
    assert.ok((await shiftMs()) >= 0 && (await shiftMs()) < 60_000, 'the expiry is kept')
    await kv.checkLooks()

    await kv.page.getByLabel('Expiry').selectOption('after')
    await editor('Duration').fill('3d')
    await save()
    assert.equal(Math.round((await shiftMs()) / 3_600_000), 48)
    await kv.page.getByLabel('Expiry').selectOption('never')
    await save()
    assert.equal((await entry('held'))?.ExpiresAt, undefined)

    await button('Invalidate').click()
    await answer('Invalidate')
    await kv.page.getByText('Lock session').waitFor({ state: 'detached' })
    assert.equal((await kv.consul.session.info(session)).value, null)
  })

  test('deleting asks first, spares a newer version, and can be undone', async () => {
    await kv.consul.kv.put('gone/k', 'first', { flags: FLAGS })
    await visit('kv/gone/k/edit')
    await button('Delete').click()
    await text('Delete key gone/k?')
    await kv.consul.kv.put('gone/k', 'second', { flags: FLAGS, expireAfter: '24h' })
    await answer('Delete')
    await text('Not deleted')
    await editor().getByText('second').waitFor()
    await button('Delete').click()
    await answer('Delete')
    await text('This folder is empty')
    await button('Undo').click()
    await link('k').waitFor()
    const { Flags, ExpiresAt } = (await entry('gone/k'))!
    assert.deepEqual([await stored('gone/k'), Flags, typeof ExpiresAt], ['second', FLAGS, 'string'])
  })

  test("any name works, under Consul's URLs", async () => {
    const odd = 'odd/a b%20<i>/ü?#&😀'
    for (const key of [odd, 'odd/edit', 'odd/create', 'odd/../exact', 'edit']) await kv.consul.kv.put(key, `<b>${key}`)
    const shows = (key: string) => editor().getByText(`<b>${key}`, { exact: true }).waitFor()
    // A folder without its slash.
    await visit('kv/odd')
    await link('a b%20<i>/').click()
    await link('ü?#&😀').click()
    await shows(odd)
    await link('odd').click()
    await link('../').click()
    await link('exact').click()
    await kv.page.reload()
    await shows('odd/../exact')
    for (const [path, key] of [
      ['kv/odd/edit/edit', 'odd/edit'],
      ['kv/odd/create/edit', 'odd/create'],
      ['kv/edit/edit', 'edit'],
    ] as const) {
      await visit(path)
      await shows(key)
    }
    // A read of it is redirected to the key without the empty segment.
    await visit('kv/odd//create/edit')
    await text('This key does not exist')
  })

  test('a draft outlives a change of the token, and a reader gets no buttons', async () => {
    await kv.consul.kv.put('shared/k', 'readable')
    const reader = await kv.ui.token('key_prefix "shared/" { policy = "read" }')
    const logIn = (secret: string) =>
      kv.page.evaluate(`localStorage.setItem('proconsul.token', '${secret}'), dispatchEvent(new Event('storage'))`)
    const own = await kv.page.evaluate<string>("localStorage.getItem('proconsul.token')")
    await visit('kv/shared/k/edit')
    await button('Save').waitFor()
    await editor().fill('draft')
    await logIn(reader.SecretID)
    await button('Delete').waitFor({ state: 'detached' })
    assert.equal(await editor().textContent(), 'draft')
    await button('Discard changes').click()
    await button('Save').waitFor({ state: 'detached' })
    await editor().getByText('readable').waitFor()
    await logIn('')
    await text('Log in to see this')
    await logIn(own)
    await button('Save').waitFor()
  })

  test('creates, runs, edits and deletes a prepared query, without losing a change or showing its token', async () => {
    const { query } = kv.consul
    const { SecretID: Token } = await kv.ui.token(
      'service "consul" { policy = "read" } node_prefix "" { policy = "read" }',
    )
    const json = (more: object) => JSON.stringify({ Name: 'servers', Service: { Service: 'consul' }, ...more })
    await visit('queries/new')
    await editor('Definition').fill(json({ Token }))
    await button('Create').click()
    await kv.page.waitForURL(/queries\/[\da-f-]{36}$/)
    const ID = kv.page.url().slice(-36)
    await button('Run').click()
    await text('1 instance in dc1')
    await editor('Definition').getByText('<hidden>').waitFor()
    await kv.checkLooks()

    await editor('Definition').fill(json({ Token: '<hidden>', DNS: { TTL: '5s' } }))
    await query.update({ ID, Name: 'servers', Token, Service: { Service: 'consul', OnlyPassing: true } })
    await button('Save').click()
    await conflict().locator('ins', { hasText: '"OnlyPassing": true' }).waitFor()
    assert.equal((await query.get(ID))?.Service.OnlyPassing, true)
    await button('Overwrite with my version').click()
    await saved()
    const now = await query.get(ID)
    assert.deepEqual([now?.DNS?.TTL, now?.Token], ['5s', Token])

    await link('Prepared queries').click()
    await link('servers').click()
    await button('Delete').click()
    await answer('Delete')
    await text('No prepared queries')
  })
})
