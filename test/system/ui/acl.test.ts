/** The ACL pages: forms, conflicts, secrets, warnings and explanations. */
import assert from 'node:assert/strict'
import { after, afterEach, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import type { AclAuthMethod, AclBindingRule, AclPolicy, AclRole, AclToken } from '../../../src/api/index.ts'
import { startProvider } from '../../support/identity-providers.ts'
import { checkAccessible } from './accessibility.ts'
import { button, editable, field, save, saveDuring, saved, shown } from './acl-steps.ts'
import { browsing, skip } from './browser.ts'
import { type SecuredUi, startSecuredUi } from './secured.ts'

const MARKUP = '<img src=x> a/b?c#d 100%'
const WEB_RULES = 'service "web" { policy = "write" }'
const UUID_URL = /\/[0-9a-f-]{36}$/

suite('web UI: access control', { skip, timeout: 600_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  let page: Page
  let provider: Awaited<ReturnType<typeof startProvider>>
  let web: AclPolicy
  let team: AclRole
  let member: AclToken
  const put = <T>(path: string, body: object) => ui.must<T>('PUT', `/v1/acl/${path}`, body)
  const get = <T>(path: string) => ui.must<T>('GET', `/v1/acl/${path}`)
  const names = (links?: { Name: string }[]) => links?.map(({ Name }) => Name)
  const lastSegment = () => new URL(page.url()).pathname.split('/').at(-1)!
  const visit = (path: string) => page.goto(ui.url(`acls/${path}`))
  async function edit(path: string): Promise<void> {
    await visit(path)
    await editable(page)
  }
  async function pick(label: string, name: string): Promise<void> {
    await field(page, label).first().fill(name)
    await page.getByRole('option', { name }).first().click()
  }
  async function editJson(change: (text: string) => string): Promise<void> {
    const editor = field(page, 'JSON')
    await editor.getByText('{').first().waitFor()
    await editor.fill(change(await editor.innerText()))
  }

  before(async () => {
    ui = await startSecuredUi()
    provider = await startProvider()
    web = await put('policy', { Name: 'team/web', Description: MARKUP, Rules: WEB_RULES })
    team = await put('role', { Name: 'team', Policies: [{ ID: web.ID }] })
    member = await put('token', { Description: MARKUP, Roles: [{ ID: team.ID }] })
    await put('auth-method', {
      Name: 'sso',
      Type: 'oidc',
      Config: {
        OIDCDiscoveryURL: provider.url,
        OIDCClientID: provider.client.id,
        OIDCClientSecret: provider.client.secret,
        AllowedRedirectURIs: [`${ui.origin}/ui/oidc/callback`],
        ListClaimMappings: { groups: 'groups' },
      },
    })
    page = await open(ui.url('acls'), { ...ui.loggedIn(), permissions: ['clipboard-read', 'clipboard-write'] })
    page.on('dialog', (dialog) => dialog.accept())
  })
  afterEach(() => assert.deepEqual(errors, []))
  after(() => Promise.all([ui?.stop(), provider?.close()]))

  test("lists tokens, marks management through a role too, and takes Consul's filters", async () => {
    const admins = await put<AclRole>('role', { Name: 'admins', Policies: [{ Name: 'global-management' }] })
    await put('token', { Description: 'admin by role', Roles: [{ ID: admins.ID }] })
    await page.waitForURL(/acls\/tokens$/)
    await page.getByRole('link', { name: MARKUP }).waitFor()
    await visit('tokens?kind=global-management')
    await shown(page.getByRole('row', { name: 'admin by role' }), /^Management$/)
    assert.deepEqual(await page.locator('.row-link').allInnerTexts(), ['admin by role', 'Initial Management Token'])
  })

  test('creates a token with pickers, by keyboard too, and shows its secret only on request', async () => {
    await edit('tokens/create')
    await field(page, 'Description').fill('made here')
    await field(page, 'Expires after').fill('24h')
    await field(page, 'Policies').fill('team/web')
    await page.getByRole('option', { name: 'team/web' }).waitFor()
    await page.keyboard.press('Enter')
    await pick('Roles', 'team')
    await button(page, 'Add service identity').click()
    await field(page, 'Service').fill('web')
    await pick('Datacenters', 'dc1')
    await button(page, 'Add node identity').click()
    await field(page, 'Node').fill('node-1')
    await page.keyboard.press('Tab')
    await button(page, 'Add templated policy').click()
    await field(page, 'Template').selectOption('builtin/node')
    await field(page, 'Name variable').fill('node-2')
    await checkAccessible(page)
    await button(page, 'Save').click()
    await page.waitForURL(UUID_URL)
    const token = await get<AclToken>(`token/${lastSegment()}`)
    assert.deepEqual(
      [token.Description, names(token.Policies), names(token.Roles)],
      ['made here', ['team/web'], ['team']],
    )
    assert.deepEqual(token.ServiceIdentities, [{ ServiceName: 'web', Datacenters: ['dc1'] }])
    assert.deepEqual(token.NodeIdentities, [{ NodeName: 'node-1', Datacenter: 'dc1' }])
    const { TemplateName, TemplateVariables } = token.TemplatedPolicies![0]!
    assert.deepEqual([TemplateName, TemplateVariables], ['builtin/node', { name: 'node-2', Name: 'node-2' }])
    assert.equal(Date.parse(token.ExpirationTime!) - Date.parse(token.CreateTime), 24 * 3_600_000)

    await button(page, 'Copy Secret ID').click()
    await ui.until('the copy', async () => (await page.evaluate('navigator.clipboard.readText()')) === token.SecretID)
    await button(page, 'Edit as JSON').click()
    await shown(field(page, 'JSON'), 'builtin/node')
    assert.ok(!(await page.content()).includes(token.SecretID))
    await button(page, 'Reveal Secret ID').click()
    await shown(page, token.SecretID)

    await button(page, 'Edit as a form').click()
    await field(page, 'Description').fill('edited')
    await save(page)
    const versionless = (each: AclToken) => ({ ...each, Hash: '', ModifyIndex: 0, Description: '' })
    assert.deepEqual(versionless(await get(`token/${token.AccessorID}`)), versionless(token))
  })

  test('creates a local token, clones it and deletes the clone', async () => {
    await edit('tokens/new')
    await field(page, 'Description').fill('local')
    await field(page, 'Local token').check()
    await button(page, 'Save').click()
    await button(page, 'Clone').click()
    await button(page.getByRole('dialog'), 'Clone').click()
    await page.getByRole('heading', { name: 'Clone of local' }).waitFor()
    const clone = lastSegment()
    assert.equal((await get<AclToken>(`token/${clone}`)).Local, true)
    await button(page, 'Delete').click()
    await button(page.getByRole('dialog'), 'Delete').click()
    await page.waitForURL(/tokens$/)
    assert.equal((await ui.request('GET', `/v1/acl/token/${clone}`)).status, 403)
  })

  test("a policy name that is changed in a token's JSON replaces the policy", async () => {
    const { AccessorID } = await put<AclToken>('token', { Policies: [{ Name: 'global-management' }] })
    await edit(`tokens/${AccessorID}`)
    await button(page, 'Edit as JSON').click()
    const withId = '{"ID": "00000000-0000-0000-0000-000000000001", "Name": "team/web"}'
    await editJson((text) => text.replace('"global-management"', withId))
    await shown(page, 'Policies must be a list of names')
    assert.ok(await button(page, 'Save').isDisabled())
    await editJson((text) => text.replace(withId, '"team/web"'))
    await save(page)
    assert.deepEqual(names((await get<AclToken>(`token/${AccessorID}`)).Policies), ['team/web'])
  })

  test("a policy's save does not undo a deny that was added meanwhile, and both can be merged", async () => {
    const Rules = 'key_prefix "" { policy = "write" }\n'
    const { ID } = await put<AclPolicy>('policy', { Name: 'keys', Rules })
    const denying = `${Rules}key_prefix "secret/" { policy = "deny" }\n`
    await edit(`policies/${ID}`)
    await field(page, 'Description').fill('mine')
    const conflict = await saveDuring(page, () => put(`policy/${ID}`, { Name: 'keys', Rules: denying }))
    await shown(conflict, 'secret/')
    assert.equal((await get<AclPolicy>(`policy/${ID}`)).Rules, denying)
    await button(conflict, 'Merge both').click()
    await save(page)
    const stored = await get<AclPolicy>(`policy/${ID}`)
    assert.deepEqual([stored.Description, stored.Rules], ['mine', denying])
  })

  test('a save does not undo a change of a token, a role or a binding rule', async () => {
    const Policies = [{ ID: web.ID }]
    const rule = { AuthMethod: 'sso', BindType: 'role', BindName: 'team' }
    for (const [kind, pages, first, second] of [
      ['token', 'tokens', { Policies }, {}],
      ['role', 'roles', { Name: 'racing', Policies }, { Name: 'racing' }],
      ['binding-rule', 'auth-methods/sso/binding-rules', rule, { ...rule, Selector: '"ops" in list.groups' }],
    ] as const) {
      const { ID, AccessorID } = await put<{ ID?: string; AccessorID?: string }>(kind, first)
      const path = `${kind}/${ID ?? AccessorID}`
      await edit(`${pages}/${ID ?? AccessorID}`)
      await field(page, 'Description').fill('mine')
      let theirs: unknown
      await saveDuring(page, async () => {
        theirs = await put(path, second)
      })
      assert.deepEqual(await get(path), theirs)
      assert.equal(await field(page, 'Description').inputValue(), 'mine')
    }
  })

  test('creates a policy and a role, and lists what uses them', async () => {
    await edit('policies/create')
    await field(page, 'Name').fill('team/web')
    await button(page, 'Save').click()
    await shown(page, 'already exists')
    assert.doesNotMatch(await page.getByRole('alert').innerText(), /may have been applied/)
    await field(page, 'Name').fill('nodes')
    await field(page, 'Rules').fill('key_prefx "app/" { policy = "read" }')
    await shown(page, 'Line 1: "key_prefx" is unknown here. Did you mean "key_prefix"?')
    await field(page, 'Rules').fill('node "x" { policy = "read" }')
    // A datacenter that is typed but not picked must not be dropped, which would widen the policy.
    await field(page, 'Datacenters').fill('dc2')
    assert.equal(await page.locator('form.draft-form:invalid').count(), 1)
    await page.keyboard.press('Enter')
    await button(page, 'Save').click()
    await page.waitForURL(UUID_URL)
    const policy = await get<AclPolicy>('policy/name/nodes')
    assert.deepEqual([policy.Rules, policy.Datacenters], ['node "x" { policy = "read" }', ['dc2']])

    await edit('roles/create')
    await field(page, 'Name').fill('node-readers')
    await pick('Policies', 'nodes')
    await button(page, 'Save').click()
    await page.waitForURL(UUID_URL)
    await put('token', { Description: 'reader', Roles: [{ Name: 'node-readers' }] })
    await shown(page.getByRole('table', { name: 'Used by' }), 'reader')
    await visit(`policies/${policy.ID}`)
    await shown(page.getByRole('table', { name: 'Used by' }), 'through role node-readers')
    await button(page, 'Delete').click()
    await page.getByRole('list', { name: 'This affects' }).getByRole('listitem').nth(1).waitFor()
  })

  test('warns before the token in use loses access, and does not offer to delete it', async () => {
    const policy = await put<AclPolicy>('policy', { Name: 'acl-admin', Rules: 'acl = "write"' })
    const own = await put<AclToken>('token', { Description: 'own', Policies: [{ ID: policy.ID }] })
    const other = await open(ui.url(`acls/policies/${policy.ID}`), ui.loggedIn(own.SecretID))
    const dialog = other.getByRole('dialog')
    await button(other, 'Account: own').waitFor()
    await button(other, 'Delete').click()
    await shown(dialog, 'This affects the token that you are using')
    await other.goto(ui.url(`acls/tokens/${own.AccessorID}`))
    await shown(other, 'It cannot delete itself')
    await button(other, 'Remove acl-admin').click()
    assert.equal(await button(other, 'Delete').count(), 0)
    await button(other, 'Save').click()
    await button(dialog, 'Cancel').click()
    assert.deepEqual(await get(`token/${own.AccessorID}`), own)
    await button(other, 'Save').click()
    await button(dialog, 'Save anyway').click()
    await shown(other, 'Your token may not see this')
    await other.context().close()
  })

  test('a token with only acl:read sees no secret and no action', async () => {
    const other = await open(
      ui.url(`acls/tokens/${member.AccessorID}`),
      ui.loggedIn((await ui.token('acl = "read"')).SecretID),
    )
    await shown(other, 'Hidden: reading it needs')
    assert.equal(await field(other, 'Description').isEditable(), false)
    assert.equal(await button(other, /^(Save|Delete|Clone|Use this token)$/).count(), 0)
    await other.goto(ui.url('acls/tokens/create'))
    await shown(other, 'Your token may not see this')
    await other.context().close()
  })

  test('edits an auth method without showing or losing its secret, and adds a binding rule', async () => {
    const { secret } = provider.client
    await visit('auth-methods/sso')
    await shown(page, provider.url)
    assert.ok(!(await page.content()).includes(secret))
    await page.getByRole('link', { name: 'Edit as JSON' }).click()
    await editable(page)
    await editJson((text) => text.replace('"DisplayName": ""', '"DisplayName": "Company"'))
    assert.ok(!(await page.content()).includes(secret))
    const before = await get<AclAuthMethod>('auth-method/sso')
    const conflict = await saveDuring(page, () => put('auth-method/sso', { ...before, MaxTokenTTL: '1h' }))
    await shown(conflict, 'MaxTokenTTL')
    await checkAccessible(page)
    await button(conflict, 'Overwrite with my version').click()
    await saved(page)
    const stored = await get<AclAuthMethod>('auth-method/sso')
    assert.deepEqual([stored.DisplayName, stored.Config], ['Company', before.Config])

    await edit('auth-methods/create')
    await editJson(() => JSON.stringify({ Name: 'sso', Type: 'oidc', Config: before.Config }))
    await button(page, 'Save').click()
    await page.getByRole('region', { name: 'Conflict' }).waitFor()
    assert.deepEqual(await get('auth-method/sso'), stored)

    await visit('auth-methods/sso/binding-rules')
    await page.getByRole('link', { name: 'Create binding rule' }).click()
    await editable(page)
    await field(page, 'Selector').fill('"dns" in list.groups')
    await field(page, 'Grants').selectOption('templated-policy')
    await field(page, 'Template').selectOption('builtin/dns')
    await button(page, 'Save').click()
    await page.waitForURL(UUID_URL)
    const { Selector, BindType, BindName } = await get<AclBindingRule>(`binding-rule/${lastSegment()}`)
    assert.deepEqual([Selector, BindType, BindName], ['"dns" in list.groups', 'templated-policy', 'builtin/dns'])
  })

  test("lists a token's denials with the rule that would allow each", async () => {
    await visit(`tokens/${member.AccessorID}/denials`)
    const request = { method: 'PUT', headers: { 'X-Consul-Token': member.SecretID } }
    assert.equal((await fetch(new URL('/v1/kv/%3Cb%3Eplans', ui.url('')), request)).status, 403)
    await button(page, 'Refresh').click()
    await shown(page, 'key "<b>plans" { policy = "write" }')
  })

  test('explains a decision with its rule, policy and role, and follows a change', async () => {
    await visit(`tokens/${member.AccessorID}/permissions?access=write`)
    const answer = page.locator('.acl-answer')
    await field(page, 'Name or key').fill(MARKUP)
    await shown(answer, `Denied: service:write "${MARKUP}"`)
    await shown(answer, 'denied by default')
    await field(page, 'Name or key').fill('web')
    await shown(answer, WEB_RULES)
    assert.deepEqual(await answer.getByRole('link').allInnerTexts(), ['team/web', 'team'])

    const own = await open(ui.url('acls/explain?resource=service&access=write&name=web'), ui.loggedIn(member.SecretID))
    await shown(own, 'Allowed: service:write "web"')
    await own.context().close()

    await put(`policy/${web.ID}`, { Name: web.Name, Rules: 'service_prefix "w" { policy = "deny" }' })
    await shown(answer, 'service_prefix "w" { policy = "deny" }')
  })
})
