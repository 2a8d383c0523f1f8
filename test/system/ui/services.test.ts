/** The service list: live updates, search and accessibility. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'

suite('services page', { skip, timeout: 240_000 }, () => {
  const { open, errors } = browsing()
  let agent: AgentProcess
  let root = ''
  const register = (name: string, status: string) =>
    agent.http(
      'PUT',
      '/v1/agent/service/register',
      JSON.stringify({ Name: name, Tags: [`<b>${name}</b>`], Check: { TTL: '1h', Status: status } }),
    )
  before(async () => {
    agent = await startAgentProcess(['-dev', '-node=x'])
    await settled(agent)
    root = `http://127.0.0.1:${agent.ports.http}/`
    await register('web', 'passing')
  })
  after(() => agent?.kill())

  test('shows changes live, and escapes HTML', async () => {
    const page = await open(root)
    assert.match(page.url(), /\/ui\/$/)
    await page.getByRole('link', { name: /web/ }).getByRole('img', { name: '2 passing' }).waitFor()
    await page.getByText('<b>web</b>').waitFor()
    await agent.http('PUT', '/v1/agent/check/fail/service:web')
    await page.getByRole('img', { name: '1 critical, 1 passing' }).waitFor()
    await checkAccessible(page)
    assert.deepEqual(errors, [])
  })

  test("keeps the search in the URL, and uses the browser's language", async () => {
    await register('other', 'passing')
    const page = await open(`${root}ui/dc1/services?filter=oth`, { locale: 'zh-CN', colorScheme: 'dark' })
    await page.getByText('1 / 3').waitFor()
    await page.getByRole('searchbox').fill('')
    await page.getByRole('link', { name: /web/ }).waitFor()
    assert.match(page.url(), /services$/)
    await checkAccessible(page)
  })

  test("an instance's page shows its named ports and its locality", async () => {
    const Ports = [
      { Name: 'http', Port: 8080, Default: true },
      { Name: 'grpc', Port: 9090 },
    ]
    const service = { Name: 'api', Ports, Locality: { Region: 'east', Zone: 'a' } }
    await agent.http('PUT', '/v1/agent/service/register', JSON.stringify(service))
    const page = await open(`${root}ui/dc1/services/api/instances/x/api`)
    for (const text of ['127.0.0.1:8080', 'http 8080 (default)', 'grpc 9090', 'east / a']) {
      await page.getByText(text).first().waitFor()
    }
    await checkAccessible(page)
  })

  test('an import is marked with its peer, and does not link to the local page of the same name', async (t) => {
    const east = await startAgentProcess(['-dev', '-node=x', '-datacenter=east'], { grpc: true })
    t.after(() => east.kill())
    await east.http('PUT', '/v1/agent/service/register', '{"Name":"web"}')
    const Services = [{ Name: 'web', Consumers: [{ Peer: 'west' }] }]
    await makeUntil(60_000)('the clusters are peered', async () => {
      const entry = await east.http(
        'PUT',
        '/v1/config',
        JSON.stringify({ Kind: 'exported-services', Name: 'default', Services }),
      )
      const token = await east.http('POST', '/v1/peering/token', '{"PeerName":"west"}')
      if (entry.status !== 200 || token.status !== 200) return false
      const request = JSON.stringify({ PeerName: 'east', ...JSON.parse(token.body) })
      return (await agent.http('POST', '/v1/peering/establish', request)).status === 200
    })
    for (const [list, name] of [
      ['services', 'web'],
      ['nodes', 'x'],
    ] as const) {
      const page = await open(`${root}ui/dc1/${list}?filter=${name}`)
      await page.getByText('from peer east').waitFor()
      const links = page.getByRole('link').filter({ has: page.getByText(name, { exact: true }) })
      assert.equal(await links.count(), 1)
    }
  })
})
