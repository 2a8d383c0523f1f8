/** A destructive action shows what it destroys, and a form or summary hides no setting. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { editable, field, save, saved, shown } from './acl-steps.ts'
import { affected, grantByLogin, splitToCanary } from './affected-steps.ts'
import { skip } from './browser.ts'
import { kvPages } from './kv-pages.ts'
import { setSources } from './mesh-steps.ts'
import { visit } from './tables.ts'

suite('what an action affects', { skip, timeout: 300_000 }, () => {
  const all = kvPages()
  const { button, answer, text, stored } = all
  const go = (path: string) => visit(all.page, all.ui.url(path))
  const listed = (name: string) =>
    all.page.getByRole('list', { name, exact: true }).getByRole('listitem').allTextContents()

  test('a resolver names its splitter and its callers, and a narrow token is told that it may miss some', async () => {
    await splitToCanary(all.ui)
    await go('config/service-resolver/canary')
    await button('Delete').click()
    await affected(all.page, 'service-splitter shop')
    await affected(all.page, 'probe-proxy')
    await text('Datacenter dc1, and all that share its primary')
    await all.checkLooks()
    await answer('Cancel')

    const { SecretID } = await all.ui.token('service "canary" { policy = "write" }')
    const narrow = await all.open(all.page.url(), all.ui.loggedIn(SecretID))
    await button('Delete', narrow).click()
    await shown(narrow, 'Your token may not read everything that can refer to it')
    assert.equal(await narrow.getByText('not affected').count(), 0)
    await narrow.context().close()
  })

  test('a peer names its resolvers, intentions and prepared queries', async () => {
    const { must } = all.ui
    await must('POST', '/v1/peering/token', { PeerName: 'west' })
    await must('PUT', '/v1/config', {
      Kind: 'service-resolver',
      Name: 'far',
      Redirect: { Service: 'db', Peer: 'west' },
    })
    await setSources(all.ui, 'db', [{ Name: 'web', Peer: 'west', Action: 'allow' }])
    await must('POST', '/v1/query', {
      Name: 'any-db',
      Service: { Service: 'db', Failover: { Targets: [{ Peer: 'west' }] } },
    })
    await go('peers/west')
    await button('Delete').click()
    for (const each of ['service-resolver far', 'service-intentions db', 'any-db']) await affected(all.page, each)
    await answer('Cancel')
  })

  test('a role names the binding rule that grants it, for a deletion and a rename', async () => {
    const { ID } = await all.ui.must<{ ID: string }>('PUT', '/v1/acl/role', { Name: 'team-a' })
    await grantByLogin(all.ui, `team-\${value.team}`)
    await go(`acls/roles/${ID}`)
    await all.page.getByRole('row', { name: /sso → team-.*Binding rule/ }).waitFor()
    await button('Delete').click()
    await affected(all.page, 'sso → team-')
    await answer('Cancel')
    await field(all.page, 'Name').fill('team-b')
    await save(all.page)
    await field(all.page, 'Name').fill('other')
    await button('Save').click()
    await affected(all.page, 'sso → team-')
    await answer('Rename')
    await saved(all.page)
    await go('acls/auth-methods/sso/edit')
    await button('Delete').click()
    await affected(all.page, 'Binding rule')
    await answer('Cancel')
  })

  test('a role names the policies that may hand it out, and a rename into or out of their rules asks', async () => {
    const { ID } = await all.ui.must<{ ID: string }>('PUT', '/v1/acl/role', { Name: 'pay-a' })
    for (const [Name, rule] of [
      ['lead', 'role "pay-a"'],
      ['deputy', 'role_prefix "ops-"'],
    ])
      await all.ui.must('PUT', '/v1/acl/policy', { Name, Rules: `${rule} { policy = "write" }` })
    await go(`acls/roles/${ID}`)
    await all.page.getByRole('row', { name: /lead.*role "pay-a"/ }).waitFor()
    await button('Delete').click()
    await affected(all.page, 'lead')
    await answer('Cancel')
    await field(all.page, 'Name').fill('ops-a')
    await button('Save').click()
    for (const each of ['lead', 'deputy']) await affected(all.page, each)
    await answer('Rename')
    await saved(all.page)
  })

  test('a template names the proxies that it serves, a session its keys, and a gateway its services', async () => {
    const { must } = all.ui
    const create = async (method: 'PUT' | 'POST', path: string, body: object) =>
      (await must<{ ID: string }>(method, path, body)).ID
    const Template = { Type: 'name_prefix_match' }
    const query = await create('POST', '/v1/query', { Name: 'geo-', Template, Service: { Service: 'db' } })
    const Upstreams = [{ DestinationType: 'prepared_query', DestinationName: 'GEO-db', LocalBindPort: 9000 }]
    for (const Service of [
      { Kind: 'connect-proxy', Service: 'app-proxy', Port: 1, Proxy: { DestinationServiceName: 'app', Upstreams } },
      { Kind: 'ingress-gateway', Service: 'ing', Port: 2 },
    ])
      await must('PUT', '/v1/catalog/register', { Node: 'external', Address: '10.0.0.1', Service })
    const acquire = await create('PUT', '/v1/session/create', { Node: 'external', Checks: [], NodeChecks: [] })
    await all.consul.kv.put('locks/a', '', { acquire })
    const Listeners = [{ Port: 80, Protocol: 'http', Services: [{ Name: 'db', MaxConnections: 5 }] }]
    await must('PUT', '/v1/config', { Kind: 'ingress-gateway', Name: 'ing', TLS: { Enabled: true }, Listeners })
    for (const [path, action, expected] of [
      [`queries/${query}`, 'Delete', 'app-proxy'],
      ['nodes/external/lock-sessions', 'Invalidate', 'locks/a'],
      ['config/ingress-gateway/ing', 'Delete', 'unlinks service db'],
    ] as const) {
      await go(path)
      await button(action).click()
      await affected(all.page, expected)
      await answer('Cancel')
    }
    await go('services/ing/upstreams')
    await text('Also set: TLS, Listeners.Services.MaxConnections')
  })

  test('cloning a global token, and deleting a method with global tokens, say that they are replicated', async () => {
    const { must } = all.ui
    const method = await must<object>('GET', '/v1/acl/auth-method/sso')
    await must('PUT', '/v1/acl/auth-method/sso', { ...method, TokenLocality: 'global' })
    const { AccessorID } = await must<{ AccessorID: string }>('PUT', '/v1/acl/token', {})
    for (const [path, action] of [
      [`tokens/${AccessorID}`, 'Clone'],
      ['auth-methods/sso/edit', 'Delete'],
    ] as const) {
      await go(`acls/${path}`)
      await button(action).click()
      await text('Datacenter dc1, and all that share its primary')
      await answer('Cancel')
    }
  })

  test('a deletion that is too large for the list says that only a part is restored', async () => {
    await all.consul.kv.retention.set('large/', { versions: 2 })
    for (let from = 0; from < 1024; from += 64)
      await all.consul.txn(Array.from({ length: 64 }, (_, n) => ({ KV: { Verb: 'set', Key: `large/${from + n}` } })))
    await all.consul.kv.delete('large/', { recurse: true })
    await go('kv/large/?tab=deleted')
    await button('Restore 1,000 keys of the latest deletion').click()
    await text('may have more keys than the list shows')
    await answer('Cancel')
  })

  test('one deletion is restored, and a roll-back names what it deletes', async () => {
    const { kv } = all.consul
    await kv.retention.set('trash/', { versions: 20 })
    for (const key of ['earlier', ...'abcdefghijkl']) await kv.put(`trash/${key}`, key)
    await kv.delete('trash/earlier')
    await kv.delete('trash/', { recurse: true })
    await kv.put('trash/new', 'new')
    await go('kv/trash/?tab=deleted')
    await button('Roll the folder back to before the deletion of a').click()
    await text('creates 12 keys')
    assert.deepEqual(await listed('Delete'), ['trash/new'])
    await answer('Cancel')
    await go('kv/trash/?tab=deleted&filter=a')
    await button('Restore the latest deletion (12 keys)').click()
    await answer('Restore')
    await text('Restored 12 keys')
    assert.deepEqual([await stored('trash/l'), await stored('trash/earlier')], ['l', undefined])
  })

  test('the first of four deletions can still be undone', async () => {
    await go('kv/trash/')
    for (const key of 'abcd') {
      await button(`Delete ${key}`).click()
      await answer('Delete')
      await text(`trash/${key} in dc1`)
    }
    await all.page.getByRole('button', { name: /^Show \d earlier$/ }).click()
    await all.page.locator('.toast', { hasText: 'trash/a in dc1' }).getByRole('button', { name: 'Undo' }).click()
    await text('Restored 1 key.')
    assert.equal(await stored('trash/a'), 'a')
    while ((await button('Undo').count()) > 0) await button('Close').last().click()
  })

  test('an import names the keys that it overwrites', async () => {
    const buffer = Buffer.from(JSON.stringify(['trash/a', 'trash/b'].map((key) => ({ key, flags: 0, value: '' }))))
    await all.page.locator('input[type=file]').setInputFiles({ name: 'kv.json', mimeType: 'application/json', buffer })
    await all.page.getByLabel('Overwrite existing keys').check()
    await text('Will be overwritten')
    assert.deepEqual(await listed('Will be overwritten'), ['trash/a'])
    await answer('Cancel')
  })

  test('a header match with Contains is shown and saved, and the routing graph hides no setting', async () => {
    const { page, ui } = all
    const Permissions = [{ Action: 'allow', HTTP: { Header: [{ Name: 'x-team', Contains: 'ops', IgnoreCase: true }] } }]
    await setSources(ui, 'shop', [{ Name: 'web', Permissions }])
    await go('intentions/default:default:web:default:default:shop')
    await editable(page)
    assert.ok(await page.getByLabel('Ignore case').isChecked())
    await page.getByLabel('Description').fill('changed')
    await save(page)
    const { Sources } = await ui.must<{ Sources: { Permissions: unknown }[] }>(
      'GET',
      '/v1/config/service-intentions/shop',
    )
    assert.deepEqual(Sources[0]!.Permissions, Permissions)
    await button('Delete').click()
    await text('Header x-team contains ops (ignoring case)')
    await answer('Cancel')

    const Routes = [
      { Match: { HTTP: { PathPrefix: '/a', CaseInsensitive: true } }, Destination: { IdleTimeout: '9s' } },
    ]
    await ui.must('PUT', '/v1/config', { Kind: 'service-resolver', Name: 'shop', RequestTimeout: '7s' })
    await ui.must('PUT', '/v1/config', { Kind: 'service-router', Name: 'shop', Routes })
    await go('routing-config/shop')
    for (const each of ['/a (ignoring case)', 'Request timeout 7s', 'Also set: IdleTimeout']) await text(each)
    assert.equal(await page.getByText('Also set').count(), 1)
  })
})
