/** OpenTofu with a secured datacenter as its state backend, and as the target of the Consul provider. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { after, before, suite, type TestContext, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { type HttpsDatacenter, startHttpsDatacenter } from '../../support/https-datacenter.ts'
import { initProject, NO_TOFU } from './opentofu.ts'

const STATE_RULES = 'key_prefix "state/" { policy = "write" }\nsession "dc1-client" { policy = "write" }'
const PROVIDER_RULES = `
  acl  = "write"
  mesh = "write"
  operator = "read"
  agent_prefix "" { policy = "read" }
  key_prefix "shop/" { policy = "write" }
  node "database" { policy = "write" }
  query "db" { policy = "write" }
  service "db" {
    policy     = "write"
    intentions = "write"
  }`

const backend = (name: string, gzip = false) => `
terraform {
  backend "consul" {
    path = "state/${name}"
    gzip = ${gzip}
  }
}`

const VALUE = `
variable "value" { default = "first" }
output "value" { value = "\${terraform.workspace} \${var.value}" }`

/** The output is sensitive so that plans do not print it. */
const FILE = `
output "content" {
  value     = file("content.txt")
  sensitive = true
}`

const RESOURCES = `
terraform {
  required_providers {
    consul = { source = "registry.terraform.io/hashicorp/consul" }
  }
}
resource "consul_key_prefix" "shop" {
  path_prefix = "shop/"
  subkeys     = { greeting = "hello", "limits/cart" = "20" }
}
resource "consul_acl_policy" "shop" {
  name  = "shop"
  rules = "key_prefix \\"shop/\\" { policy = \\"read\\" }"
}
resource "consul_acl_role" "shop" {
  name     = "shop"
  policies = [consul_acl_policy.shop.id]
}
resource "consul_acl_token" "shop" {
  roles = [consul_acl_role.shop.name]
}
resource "consul_node" "database" {
  name    = "database"
  address = "127.0.0.9"
}
resource "consul_service" "db" {
  name = "db"
  node = consul_node.database.name
  port = 5432
}
resource "consul_prepared_query" "db" {
  name    = "db"
  service = consul_service.db.name
}
resource "consul_config_entry" "db" {
  kind        = "service-intentions"
  name        = "db"
  config_json = jsonencode({ Sources = [{ Name = "web", Action = "allow", Precedence = 9, Type = "consul" }] })
}
data "consul_acl_token_secret_id" "shop" {
  accessor_id = consul_acl_token.shop.id
}
data "consul_autopilot_health" "servers" {}
output "secret" {
  value     = data.consul_acl_token_secret_id.shop.secret_id
  sensitive = true
}
output "servers" { value = data.consul_autopilot_health.servers.servers[*].name }`

interface Entry {
  Value: string
  Session?: string
}

// The tests run concurrently, because two of them mostly wait for locks.
suite('OpenTofu', { timeout: 400_000, concurrency: true, skip: NO_TOFU }, () => {
  let datacenter: HttpsDatacenter
  let stateToken: string
  before(async () => {
    datacenter = await startHttpsDatacenter()
    stateToken = await datacenter.mesh.token({ rules: STATE_RULES })
  })
  after(() => datacenter?.mesh.stop())

  const init = ({ signal }: TestContext, configuration: string, token = stateToken) =>
    initProject({ datacenter, token, configuration, signal })
  const get = <T>(path: string, token?: string) =>
    datacenter.mesh.client.must<T>('GET', `/v1/${path}`, undefined, token)
  const status = async (path: string) => (await datacenter.mesh.client.request('GET', `/v1/${path}`)).status
  const entry = async (key: string) => (await get<[Entry]>(`kv/${key}`))[0]
  const bytes = async (key: string) => Buffer.from((await entry(key)).Value, 'base64')
  const keys = (prefix: string) => get<string[]>(`kv/${prefix}?keys`)
  const storedValue = async (key: string) => JSON.parse(String(await bytes(key))).outputs.value.value

  test('keeps one state for each workspace', async (t) => {
    const project = await init(t, backend('workspaces') + VALUE)
    await project.run('apply', '-auto-approve')
    await project.run('workspace', 'new', 'staging')
    await project.run('apply', '-auto-approve', '-var=value=second')
    assert.equal(await storedValue('state/workspaces'), 'default first')
    assert.equal(await storedValue('state/workspaces-env:staging'), 'staging second')
    assert.match(await project.run('workspace', 'list'), /^ {2}default\n\* staging\n/)
    await project.run('workspace', 'select', 'default')
    await project.run('workspace', 'delete', 'staging')
    assert.deepEqual(await keys('state/workspaces'), ['state/workspaces'])
  })

  test('refuses a second run while the state is locked, and accepts it afterwards', async (t) => {
    const configuration = backend('contended') + VALUE
    const [first, second] = [await init(t, configuration), await init(t, configuration)]
    const holder = first.start('apply')
    await holder.printed(/Enter a value/)
    const { Session } = await entry('state/contended/.lock')

    const refused = await second.start('plan').ended
    assert.equal(refused.code, 1, refused.output)
    assert.match(refused.output, new RegExp(`Error acquiring the state lock.*ID: +${Session}`, 's'))

    holder.answer('yes')
    const held = await holder.ended
    assert.equal(held.code, 0, held.output)
    assert.match(await second.run('apply', '-auto-approve', '-var=value=second'), /"default first" -> "default second"/)
    assert.equal(await storedValue('state/contended'), 'default second')
  })

  test('force-unlock frees the lock of a killed run', async (t) => {
    const project = await init(t, backend('abandoned') + VALUE)
    const holder = project.start('apply')
    await holder.printed(/Enter a value/)
    const { Session } = await entry('state/abandoned/.lock')
    holder.kill()
    await holder.ended
    await project.run('force-unlock', '-force', Session!)
    assert.deepEqual([await get(`session/info/${Session}`), await status('kv/state/abandoned/.lock')], [[], 404])
    // OpenTofu fails during the session's lock delay of 5 s, even with -lock-timeout.
    await datacenter.mesh.until('the lock delay has ended', async () => !!(await project.run('apply', '-auto-approve')))
    assert.equal(await storedValue('state/abandoned'), 'default first')
  })

  for (const gzip of [false, true]) {
    test(`splits a large ${gzip ? 'compressed' : 'plain'} state into chunks, and removes them again`, async (t) => {
      const name = `large-${gzip}`
      const key = `state/${name}`
      const project = await init(t, backend(name, gzip) + FILE)
      const content = randomBytes(1_200_000).toString('base64')
      project.write('content.txt', content)
      await project.run('apply', '-auto-approve')
      const { chunks }: { chunks: string[] } = JSON.parse(String(await bytes(key)))
      assert.equal(chunks.length, gzip ? 3 : 4)
      const stored = Buffer.concat(await Promise.all(chunks.map(bytes)))
      const digest = (text: string) => createHash('sha256').update(text).digest('hex')
      assert.equal(
        digest(JSON.parse(String(gzip ? gunzipSync(stored) : stored)).outputs.content.value),
        digest(content),
      )
      assert.equal(digest(await project.run('output', '-raw', 'content')), digest(content))

      project.write('content.txt', 'small')
      await project.run('apply', '-auto-approve')
      assert.deepEqual(await keys(key), [key])
    })
  }

  test('the Consul provider creates resources, finds no drift, repairs a change and destroys them', async (t) => {
    const { mesh } = datacenter
    const token = await mesh.token({ rules: STATE_RULES + PROVIDER_RULES })
    const project = await init(t, backend('provider') + RESOURCES, token)
    await project.run('apply', '-auto-approve')
    const { secret, servers } = JSON.parse(await project.run('output', '-json'))
    assert.deepEqual(servers.value, ['dc1-server1'])
    assert.equal(await get('kv/shop/limits/cart?raw', secret.value), 20)
    const { Nodes } = await get<{ Nodes: { Service: { Port: number } }[] }>('query/db/execute')
    assert.equal(Nodes[0]?.Service.Port, 5432)
    assert.deepEqual(await get('connect/intentions/check?source=web&destination=db'), { Allowed: true })

    await mesh.client.must('PUT', '/v1/kv/shop/greeting', 'changed')
    assert.match(await project.run('apply', '-auto-approve'), /0 added, 1 changed, 0 destroyed/)
    assert.equal(String(await bytes('shop/greeting')), 'hello')

    assert.match(await project.run('destroy', '-auto-approve'), /8 destroyed/)
    for (const path of ['kv/shop?keys', 'acl/role/name/shop', 'config/service-intentions/db'])
      assert.equal(await status(path), 404, path)
    assert.deepEqual([await get('catalog/service/db'), await get('query')], [[], []])
  })
})
