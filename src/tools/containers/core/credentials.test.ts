/** Credentials stay out of tags and of the output of checks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { containerOf } from './container.ts'
import { aContainer, ModelAgent, wanted } from './model.testing.ts'
import { UNROUTED_TAG } from './traefik.ts'

const WEB = { SERVICE_NAME: 'web' }

test("a credential withholds all of the container's routes", () => {
  const tagsWith = (key: string, value: string) => {
    const route = { SERVICE_TAGS: 'v1,traefik.enable=true', 'traefik.http.routers.open.rule': 'PathPrefix(`/`)' }
    const { instances, notes } = wanted({ ...WEB, ...route, [`traefik.http.${key}`]: value })
    assert.ok(!notes.join().includes('hunter2'))
    return instances[0]!.tags
  }
  for (const [key, value] of Object.entries({
    'middlewares.a.basicAuth.users': 'me:hunter2',
    'middlewares.a.digestauth.users[0]': 'me:realm:hunter2',
    'middlewares.a.forwardauth.address': 'https://me:hunter2@auth',
    'middlewares.b.forwardauth.address': 'https://auth/verify?a=1&token=hunter2',
    'headers.customRequestHeaders': 'A:b||Authorization:Bearer hunter2',
    'middlewares.a.forwardauth.tls.key': 'hunter2',
    'middlewares.a.headers.customrequestheaders.X-Api-Key': 'hunter2',
    'middlewares.a.plugin.oidc.provider.clientSecret': 'hunter2',
    'services.a.loadbalancer.healthcheck.headers.Authorization': 'Bearer hunter2',
    'services.a.loadbalancer.healthcheck.path': '/?apikey=hunter2',
    'services.a.loadbalancer.healthcheck.send': 'AUTH hunter2',
    'middlewares.a.replacepathregex.replacement': '/v1?token=hunter2',
    'middlewares.a.errors.query': '/{status}?key=hunter2',
    'middlewares.b.errors.query': '/{status}?key=correcthorsebattery',
    'middlewares.c.errors.query': '/{status}?pass=horse',
    'middlewares.a.redirectregex.replacement': 'https://a/?to=%2F%3Ftoken%3Dhunter2',
    'middlewares.a.headers.customrequestheaders.X-Upstream': 'Bearer hunter2hunter2',
    'middlewares.a.headers.customresponseheaders.X-Auth-Key': 'hunter2',
    'middlewares.a.plugin.jwt.pem': '-----BEGIN EC PRIVATE KEY-----\nhunter2',
    'routers.a.rule': 'Host(`a`) && Header(`X-Token`, `hunter2`)',
    'routers.b.rule': 'HeaderRegexp(`X-Token`, `.+`) && HeaderRegexp(`Authorization`, `^Bearer hunter2$`)',
    'routers.c.rule': 'Header("Accept", "a") && Header("X-Token", "hunter2")',
    'routers.d.rule': 'Query(`token=hunter2`)',
    'routers.e.rule': 'Query(`key`, `hunter2`)',
    'routers.f.rule': 'Header(`traefik-auth-bypass-key`, `hunter2`)',
    'middlewares.a.plugin.bouncer.crowdsecLapiKey': '/hunter2/hunter2',
  }))
    assert.deepEqual(tagsWith(key, value), ['v1', UNROUTED_TAG], key)
  for (const [key, value] of Object.entries({
    'middlewares.token.basicauth.usersfile': '/users',
    'middlewares.a.headers.customrequestheaders.Authorization': '',
    'middlewares.a.headers.accesscontrolallowcredentials': 'true',
    'services.a.loadbalancer.sticky.cookie': 'true',
    'routers.a.rule': 'PathPrefix(`/token`)',
    'routers.b.rule': 'Host(`a`) && HeaderRegexp(`Authorization`, `^Bearer .+`)',
    'routers.c.rule': 'HeadersRegexp(`Authorization`,`^B(asic|earer) sk-`) || !HeaderRegexp(`X-Api-Key`, `.*`)',
    'routers.d.rule': 'HeaderRegexp(`Authorization`, `(?i)^bearer\\s+[a-z0-9._-]{20,}$`) || Query(`token`)',
    'routers.e.rule': 'Query(`auth`, `sso`) && Header(`X-Cache-Key`, `v2`)',
    'middlewares.a.forwardauth.tls.key': '/tls/key.pem',
    'middlewares.a.plugin.bouncer.crowdsecLapiKeyFile': '/run/secrets/bouncer',
    'services.a.loadbalancer.healthcheck.path': '/up?full=1&auth=false&keyword=x',
    'middlewares.a.replacepathregex.replacement': '/v1?token=$1',
    'middlewares.a.redirectregex.regex': '^https://a/\\?token=(.*)',
    'middlewares.a.errors.query': '/{status}?key={url}',
    'middlewares.a.redirectregex.replacement': 'https://a/login?auth=keycloak&key=home',
    'middlewares.a.forwardauth.address': 'http://auth/api/verify?rd=https%3A%2F%2Fauth.example.test%2F',
    'middlewares.a.forwardauth.authresponseheaders': 'Authorization,X-Auth-Token',
    'middlewares.a.headers.customresponseheaders.Access-Control-Allow-Credentials': 'true',
    'middlewares.a.headers.customresponseheaders.Set-Cookie': 'theme=dark',
    'middlewares.a.headers.customresponseheaders.WWW-Authenticate': 'Basic realm=members',
  }))
    assert.equal(tagsWith(key, value).length, 4, key)
})

test("a HEALTHCHECK's output is redacted", () => {
  const outputOf = (Output: string) => {
    const State = { Health: { Status: 'unhealthy', Log: [{ Output }] } }
    const Env = ['DB_PASS=hunter2', 'API_KEY=P@ssw0rd', 'MODE=refused']
    return containerOf({ Id: 'a', State, Config: { Env } }).healthOutput
  }
  for (const [output, expected] of Object.entries({
    'GET http://me:p@s/s@db:80/ refused': 'GET http://hidden@db:80/ refused',
    'https://abc@git/': 'https://hidden@git/',
    'smtp://me@corp.example:abc@mail:587': 'smtp://hidden@mail:587',
    'jdbc:sqlserver://db:1433;user=sa;password=P@ssw0rd refused': 'jdbc:sqlserver://hidden refused',
    '{"url":"http://api:80/","login":"P@ssw0rd"}': '{"url":"http://hidden"}',
    'http://me:abc;pass=def@db refused': 'http://hidden refused',
    'wget: "/up?a=1&apikey=abc&b=2"': 'wget: "/up?a=1&apikey=hidden&b=2"',
    '> Authorization: Bearer abc.def\n< 401': '> Authorization: Bearer hidden\n< 401',
    'host=db password=abc {"token":"abc"}': 'host=db password=hidden {"token":"hidden"}',
    'mysqladmin -phunter2 ping': 'mysqladmin -phidden ping',
    'curl: (7) Failed to connect to localhost port 80': 'curl: (7) Failed to connect to localhost port 80',
  }))
    assert.deepEqual([outputOf(output), outputOf(expected)], [expected, expected])
  assert.doesNotMatch(outputOf(`${'.'.repeat(985)}http://me:abcdefgh@db`), /abc/)
})

test('an output that an earlier release has published is replaced', () => {
  const agent = new ModelAgent()
  const failing = (healthOutput: string) => [aContainer('a', WEB, { health: 'unhealthy', healthOutput })]
  agent.sync(failing('http://me:hunter2@db'))
  agent.sync(failing('http://hidden@db'))
  assert.equal(agent.checks.get('container:h:a:80')!.Output, 'Its HEALTHCHECK fails. http://hidden@db')
  assert.deepEqual(agent.plan(failing('http://hidden@db')).changes, [])
})

test("a credential in a check's path is reported", () => {
  const { instances, notes } = wanted({ ...WEB, SERVICE_CHECK_HTTP: '/up?token=hunter2' })
  assert.equal(instances.length, 1)
  assert.match(notes.join(), /^the path of its check holds a credential[^2]*$/)
})

test('a URL with a credential does not become metadata', () => {
  const { instances, notes } = wanted({
    ...WEB,
    SERVICE_DB: 'postgres://me:hunter2@db',
    SERVICE_DOCS: 'https://a/?v=1',
    SERVICE_REPO: 'ssh://git@a/b',
  })
  assert.deepEqual(instances[0]!.meta, { docs: 'https://a/?v=1', repo: 'ssh://git@a/b' })
  assert.deepEqual(notes, ['SERVICE_DB is ignored, because it holds a credential, which metadata would show to all'])
})
