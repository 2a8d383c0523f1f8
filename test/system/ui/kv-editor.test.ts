/** The editor stores what was typed or pasted, and nothing else. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { skip } from './browser.ts'
import { kvPages } from './kv-pages.ts'

suite('web UI: the editor', { skip, timeout: 300_000 }, () => {
  const kv = kvPages()
  async function edit(key: string, value: string): Promise<void> {
    await kv.consul.kv.put(key, value)
    await kv.visit(`kv/${key}/edit`)
    await kv.button('Save').waitFor()
    await kv.editor().click()
    await kv.page.keyboard.press('Control+End')
  }
  async function save(key: string): Promise<string | undefined> {
    await kv.button('Save').click()
    await kv.saved()
    return kv.stored(key)
  }
  async function paste(text: string): Promise<void> {
    await kv.page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
    await kv.page.evaluate(`navigator.clipboard.writeText(${JSON.stringify(text)})`)
    await kv.page.keyboard.press('Control+V')
  }

  test("keeps the cursor through someone else's save, and undoes nothing from before it", async () => {
    await edit('shared', 'a: 1\nb: 2\nc: 33')
    await kv.page.keyboard.press('Backspace')
    await save('shared')
    await kv.editor().focus()
    await kv.consul.kv.put('shared', 'a: 100\nb: 2\nc: 3')
    await kv.text('100')
    await kv.page.keyboard.press('Control+Z')
    await kv.page.keyboard.type('0')
    assert.equal(await save('shared'), 'a: 100\nb: 2\nc: 30')
  })

  test('so does a text field', async () => {
    const { ID } = await kv.consul.acl.policies.create({ Name: 'shared', Description: 'one two' })
    await kv.visit(`acls/policies/${ID}`)
    await kv.button('Save').waitFor()
    const field = kv.editor('Description')
    await field.press('Home')
    await field.press('ArrowRight')
    await kv.consul.acl.policies.update(ID, { Name: 'shared', Description: 'one three' })
    await kv.ui.until('the update', async () => (await field.inputValue()) === 'one three')
    await kv.page.keyboard.type('X')
    assert.equal(await field.inputValue(), 'oXne three')
  })

  test('saves pasted CRLF, converts on request, and says when it converts a paste', async () => {
    await edit('endings', 'old text')
    await kv.page.keyboard.press('Control+A')
    await paste('a\r\nb\r\n')
    assert.equal(await save('endings'), 'a\r\nb\r\n')
    await kv.page.getByLabel('Line endings').selectOption('LF')
    await kv.editor().press('Control+End')
    await paste('c\r\n')
    await kv.text('The pasted lines were given the line endings of this text.')
    assert.equal(await save('endings'), 'a\nb\nc\n')
    await kv.page.getByLabel('Line endings').selectOption('CRLF')
    assert.equal(await save('endings'), 'a\r\nb\r\nc\r\n')
  })

  test('opens and saves the keys "." and "..", and no other in their place', async () => {
    await kv.consul.kv.put('edit', 'another key')
    for (const Key of ['.', '..']) {
      const txn = (Verb: string, text = '') =>
        kv.ui.must<{ Results: { KV: { Value: string } }[] }>('PUT', '/v1/txn', [
          { KV: { Verb, Key, Value: btoa(text) } },
        ])
      await txn('set', 'first')
      await kv.visit('kv')
      await kv.link(Key).click()
      await kv.text('first')
      await kv.button('Save').waitFor()
      await kv.editor().fill('mine')
      assert.equal(await save('edit'), 'another key')
      assert.equal(atob((await txn('get')).Results[0]!.KV.Value), 'mine')
    }
  })
})
