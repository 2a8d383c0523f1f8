import assert from 'node:assert/strict'
import { delimiter } from 'node:path'
import { type TestContext, test } from 'node:test'
import { stringify } from 'yaml'
import { makeTestCa } from '../../../../test/support/certificates.ts'
import { K8S, k8sPod, kubeconfig, startK8s } from '../../../../test/support/cloud/k8s.ts'
import { startMock } from '../../../../test/support/cloud/server.ts'
import { lookupFixture } from './lookup.testing.ts'

const SOURCE = 'provider=k8s'
const FOUND = ['10.0.0.1']
const onHost = (n: number) => ({ hostIP: `192.0.2.${n}` })
const PODS = {
  default: [k8sPod('10.0.0.1')],
  consul: [
    k8sPod('10.1.0.1', { status: { ...onHost(1), conditions: undefined } }),
    k8sPod('10.1.0.2', { status: { ...onHost(2), phase: 'Pending' } }),
    k8sPod('10.1.0.3', { status: { ...onHost(3), conditions: [{ type: 'Ready', status: 'False' }] } }),
    k8sPod('10.1.0.4', { status: onHost(4), port: 'serf', ports: [{ name: 'serf', containerPort: 1, hostPort: 2 }] }),
    k8sPod('10.1.0.5', { status: onHost(5), port: 'serf', ports: [{ name: 'serf', containerPort: 3 }] }),
    k8sPod('10.1.0.6', { status: onHost(6), port: 'missing' }),
    k8sPod('fd00::7', { port: '8301' }),
  ],
}

async function setUp(t: TestContext) {
  const mock = await startK8s(PODS)
  t.after(mock.stop)
  const fixture = lookupFixture(t)
  const configure = (user: object, cluster = mock.cluster) =>
    fixture.write('.kube/config', stringify(kubeconfig(cluster, user)))
  return { ...fixture, mock, configure }
}

test('finds ready pods on all pages, with their annotated ports', async (t) => {
  const { find, failure, mock, configure } = await setUp(t)
  configure({ token: K8S.token })
  const source = `${SOURCE} namespace=consul label_selector="app=consul,tier in (a, b)" field_selector="spec.nodeName!=x"`
  assert.deepEqual(await find(source), ['10.1.0.1', '10.1.0.4:1', '10.1.0.5:3', '[fd00::7]:8301'])
  assert.deepEqual(await find(`${source} host_network=true`), ['192.0.2.1', '192.0.2.4:2'])
  for (const { url } of mock.requests) {
    assert.equal(url.searchParams.get('labelSelector'), 'app=consul,tier in (a, b)')
    assert.equal(url.searchParams.get('fieldSelector'), 'spec.nodeName!=x')
  }
  assert.match(await failure(`${source} host_network=yes`), /host_network must be/)
})

test('each form of a user', async (t) => {
  const { find, failure, write, mock, configure } = await setUp(t)
  const { cert, key } = await mock.ca.issue()
  for (const [name, text] of Object.entries({ cert, key, token: `${K8S.token}\n` })) write(`.kube/${name}`, text)
  for (const user of [
    { tokenFile: 'token' },
    { username: K8S.username, password: K8S.password },
    { 'client-certificate': 'cert', 'client-key': 'key' },
    { 'client-certificate-data': btoa(cert), 'client-key-data': btoa(key) },
    { 'auth-provider': { name: 'oidc', config: { 'id-token': K8S.token } }, as: 'joiner' },
  ]) {
    configure(user)
    assert.deepEqual(await find(SOURCE), FOUND)
  }
  assert.equal(mock.requests.at(-1)?.headers['impersonate-user'], 'joiner')
  configure({ token: 'wrong-token' })
  assert.match(await failure(SOURCE), /401 .*Unauthorized: Bearer hidden$/)
  configure({ 'auth-provider': { name: 'gcp' } })
  assert.match(await failure(SOURCE), /use an exec plugin/)
})

test('the server is verified, and gets no credentials without TLS', async (t) => {
  const { find, failure, mock, configure } = await setUp(t)
  const user = { token: K8S.token }
  const untrusted = { server: mock.url, 'certificate-authority-data': btoa((await makeTestCa('Other')).cert) }
  for (const cluster of [untrusted, { ...mock.cluster, 'tls-server-name': 'other' }]) {
    configure(user, cluster)
    assert.match(await failure(SOURCE), /x509/)
  }
  assert.equal(mock.requests.length, 0)
  configure(user, { ...untrusted, 'insecure-skip-tls-verify': true })
  assert.deepEqual(await find(SOURCE), FOUND)
  const plain = await startMock(() => ({ body: { items: PODS.default } }))
  t.after(plain.stop)
  configure(user, { server: plain.url })
  assert.deepEqual(await find(SOURCE), FOUND)
  assert.equal(plain.requests[0]?.headers.authorization, undefined)
})

test("the argument precedes KUBECONFIG, whose files are merged, and the pod's service account comes last", async (t) => {
  const { find, failure, write, mock, home } = await setUp(t)
  const first = write('first', { users: [{ name: 'u', user: { token: K8S.token } }] })
  const second = write('second', kubeconfig(mock.cluster, { token: 'wrong-token' }))
  const KUBECONFIG = [`${first}.missing`, first, second].join(delimiter)
  assert.deepEqual(await find(SOURCE, { KUBECONFIG }), FOUND)
  assert.match(await failure(`${SOURCE} kubeconfig=${second}`, { KUBECONFIG }), /401/)
  assert.match(await failure(SOURCE), /not in a cluster, and no usable kubeconfig: .*no such file/)
  write('account/ca.crt', mock.ca.cert)
  write('account/token', K8S.token)
  const env = { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: String(mock.port) }
  assert.deepEqual(await find(`${SOURCE} service_account_dir=${home}/account`, env), FOUND)
})

test('a malformed or oversized kubeconfig is not quoted', async (t) => {
  const { failure, write } = await setUp(t)
  for (const [text, error] of [
    ['users:\n  token: s3same: x', /is not valid YAML at line 2$/],
    ['token: *s3same', /invalid YAML aliases$/],
    ['a'.repeat(2 << 20), /exceeds 1048576 bytes$/],
    ['', /current-context is not set$/],
  ] as const) {
    write('.kube/config', text)
    assert.match(await failure(SOURCE), error)
  }
})
