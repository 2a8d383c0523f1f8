/** What py-consul and consul-template rely on, beyond the documented API. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { headerOf, makeTestHttpApi } from '../../../test/support/http-api.ts'

const withAcls = () => makeTestHttpApi({ acl: { enabled: true, defaultPolicy: 'deny' } })
const ID = '11111111-1111-4111-8111-111111111111'

test('the 404 of a missing object has an index', async () => {
  const api = withAcls()
  for (const path of [
    ...['policy', 'role', 'binding-rule'].map((kind) => `acl/${kind}/${ID}`),
    ...['policy/name', 'role/name', 'auth-method'].map((kind) => `acl/${kind}/none`),
    ...['coordinate/node', 'internal/ui/node', 'kv'].map((kind) => `${kind}/none`),
    'internal/federation-state/dc1',
    'config/service-defaults/none',
  ]) {
    const response = await api.request('GET', `/v1/${path}`)
    assert.equal(response.status, 404, path)
    assert.match(headerOf(response, 'X-Consul-Index') ?? '', /^[1-9]/, path)
    assert.equal(headerOf(response, 'X-Consul-Knownleader'), 'true', path)
  }
})

test('that index is the one of the objects of its kind', async () => {
  const api = withAcls()
  const { CreateIndex } = JSON.parse((await api.request('PUT', '/v1/acl/policy', { body: '{"Name":"a"}' })).text)
  assert.equal(headerOf(await api.request('GET', '/v1/acl/policy/name/b'), 'X-Consul-Index'), String(CreateIndex))
})

test('template variables have both spellings, and in a request with both `Name` counts', async () => {
  const api = withAcls()
  const given = [{ name: 'web' }, { Name: 'web' }, { Name: 'web', name: 'old' }, { name: 'old', Name: 'web' }]
  for (const [i, TemplateVariables] of given.entries()) {
    const TemplatedPolicies = [{ TemplateName: 'builtin/service', TemplateVariables }]
    for (const [kind, holder] of [
      ['token', { TemplatedPolicies }],
      ['role', { Name: `r${i}`, TemplatedPolicies }],
    ] as const) {
      const written = await api.request('PUT', `/v1/acl/${kind}`, { body: JSON.stringify(holder) })
      assert.equal(written.status, 200, written.text)
      const { ID, AccessorID } = JSON.parse(written.text)
      const read = await api.request('GET', `/v1/acl/${kind}/${ID ?? AccessorID}`)
      for (const { text } of [written, read])
        assert.deepEqual(JSON.parse(text).TemplatedPolicies[0].TemplateVariables, { name: 'web', Name: 'web' })
    }
  }
})

test('a leaf certificate needs a name without a slash', async () => {
  const api = makeTestHttpApi()
  for (const [name, error] of [
    ['', /^URI must be either service, agent, server, or kind$/],
    ['a/b', /^SPIFFE ID is not in the expected format/],
    ['a%2Fb', /^SPIFFE ID is not in the expected format/],
    ['web/', /^SPIFFE ID is not in the expected format/],
  ] as const) {
    const { status, text } = await api.request('GET', `/v1/agent/connect/ca/leaf/${name}`)
    assert.equal(status, 500)
    assert.match(text, error)
  }
})
