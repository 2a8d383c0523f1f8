import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { type AclPolicy, type AclToken, aclAuthMethod, aclBindingRule } from '../../../model/acl/acl.ts'
import { FIRST_TOKEN_COPY } from '../../../model/cluster/system-metadata.ts'
import { withDefaults } from '../../../model/fields.ts'
import { msOf, ZERO_TIME } from '../../../model/time.ts'
import { allowAll } from '../../acl/authorizer.ts'
import { makeCompiler } from '../../acl/compile.ts'
import { setSystemMetadata } from '../../store/system-metadata.ts'
import { normalizeServiceIdentities } from './grants.ts'
import { aclTokenMethods, tokenReadMethods } from './token.ts'

const NO_LINKS = { Policies: null, Roles: null, ServiceIdentities: null, NodeIdentities: null, Hash: null }
const INDEXES = { CreateIndex: 0, ModifyIndex: 0 }
const POLICY = { ID: '', Name: 'p', Description: '', Syntax: 0, Datacenters: null, Hash: null, ...INDEXES }
const TOKEN: AclToken = {
  AccessorID: '',
  SecretID: '',
  Description: '',
  ...NO_LINKS,
  Type: '',
  Rules: '',
  Local: false,
  AuthMethod: '',
  ExpirationTime: null,
  ExpirationTTL: 0,
  CreateTime: ZERO_TIME,
  ...INDEXES,
}

test('auth methods and binding rules over their limits are refused', () => {
  const { call } = makeCluster()
  const setMethod = (audiences: number) => {
    const Config = { JWTValidationPubKeys: ['key'], BoundAudiences: Array(audiences).fill('a') }
    call('ACL.AuthMethodSet', { AuthMethod: withDefaults(aclAuthMethod, { Name: 'm', Type: 'jwt', Config }) })
  }
  setMethod(65_533)
  assert.throws(() => setMethod(65_534), /Invalid Auth Method: Config has more than 65536 values/)
  const setRule = (empties: number) => {
    const rule = { AuthMethod: 'm', BindType: 'service', BindName: `a${'\x24{""}'.repeat(empties)}` }
    call('ACL.BindingRuleSet', { BindingRule: withDefaults(aclBindingRule, rule) })
  }
  setRule(13_107)
  assert.throws(() => setRule(13_108), /longer than 65536 characters/)
})

suite('tokens and policies', () => {
  test('the datacenters of repeated service identities are merged in linear time', (t) => {
    const identities = ['c', 'a', 'b', 'a'].map((name) => ({ ServiceName: 'web', Datacenters: [name] }))
    const { mock } = t.mock.method(Set.prototype, 'add')
    const merged = normalizeServiceIdentities(identities, 'token')
    assert.equal(mock.callCount(), identities.length)
    assert.deepEqual(merged, [{ ServiceName: 'web', Datacenters: ['a', 'b', 'c'] }])
  })

  test('a byte order mark is stripped from the rules', () => {
    const { call } = makeCluster()
    const { Rules } = call('ACL.PolicySet', { Policy: { ...POLICY, Rules: '\ufeffacl = "read"' } })
    assert.equal(Rules, 'acl = "read"')
  })

  test('a conditional write validates the rules too', () => {
    const Policy = { ...POLICY, Rules: 'acl = "all"' }
    const write = () => makeCluster().call('ACL.CheckAndSet', { Method: 'ACL.PolicySet', Index: 0, Policy })
    assert.throws(write, /Invalid acl policy/)
  })

  test('new rules that give a key different values are rejected', () => {
    const { call } = makeCluster()
    const set = (Rules: string) => call('ACL.PolicySet', { Policy: { ...POLICY, Rules } })
    for (const rules of [
      'acl = "read"\nacl = "write"',
      'acl = "read"\nacl = "read"\nacl = "write"',
      'operator = "deny"\n"OPERATOR" = "write"',
      'key "a" { policy = "deny" Policy = "write" }',
      'service "a" { policy = "read" intentions = "deny" intentions = "write" }',
      '{"acl": "read", "acl": "write"}',
      '{"key": {"a": {"policy": "deny", "policy": "write"}}}',
      '{"key": [{"a": [{"policy": "deny", "policy": "write"}]}]}',
    ]) {
      assert.throws(() => set(rules), /At \d+:\d+: "\w+" is set twice/, rules)
    }
    // Repeated blocks merge by precedence, as those of several policies do.
    assert.ok(set('key "a" { policy = "deny" }  key "a" { policy = "write" }  key "b" { policy = "read" }').ID)
  })

  test('a key may be repeated with the same value, as in the connect-inject policy of the Helm chart', () => {
    for (const Rules of [
      'operator = "write"\nacl = "write"\nnode_prefix "" { policy = "write" }\nacl = "write"',
      'acl = "write"\nkey "a" { policy = "read" Policy = "read" }',
      '{"acl": "write", "acl": "write"}',
    ]) {
      const policy = makeCluster().call('ACL.PolicySet', { Policy: { ...POLICY, Rules } })
      assert.equal(policy.Rules, Rules)
      assert.ok(makeCompiler('deny', assert.fail)([policy], '').allowed('acl', 'write', ''))
    }
  })

  test('stored or replicated rules that repeat a key keep working, with a warning', () => {
    const { call, apply, env } = makeCluster()
    const warnings: string[] = []
    env.warn = (message) => warnings.push(message)
    const stored = { ...POLICY, ID: '10000000-0000-0000-0000-000000000000', Rules: 'acl = "read"\nacl = "write"' }
    assert.notEqual(apply({ type: 'ACLPolicySet', body: { Policies: [stored] } }).result.kind, 'failed')
    const compile = makeCompiler('deny', env.warn)
    for (const accessor of ['a', 'b']) assert.ok(compile([stored], accessor).allowed('acl', 'write', ''))
    assert.equal(call('ACL.PolicySet', { Policy: { ...stored, Name: 'renamed' } }).Rules, stored.Rules)
    assert.throws(() => call('ACL.PolicySet', { Policy: { ...stored, Rules: `${stored.Rules}\n` } }), /set twice/)
    assert.deepEqual(
      warnings.map((message) => /^ACL policy "(\w+)" repeats a key \(At 2:1: "acl"/.exec(message)?.[1]),
      ['p', 'renamed'],
    )
  })

  test('new rules are rejected if a comment that ends in CR alone hides some of them', () => {
    for (const Rules of [
      '# secrets\rkey "a" { policy = "write" }\r',
      'key_prefix "" { policy = "write" }\n// secrets\rkey "a" { policy = "deny" }\n',
      'key "a" { # secrets\r policy = "deny"\r}\r',
      '# one\r# two\racl = "read"',
    ]) {
      const set = () => makeCluster().call('ACL.PolicySet', { Policy: { ...POLICY, Rules } })
      assert.throws(set, /At \d+:\d+: .*carriage return \(CR\)/, Rules)
    }
  })

  test('a CR that hides nothing is accepted, and stored as it is', () => {
    for (const Rules of [
      '# one\r\nacl = "read"\r\n',
      'acl = "read"\roperator = "read"\r# end\r',
      '# one\r# two\r\r\nacl = "read"',
      '/* one\r */ key "#a\rb" { policy = "read" }',
      '{"acl": "read",\r"key": {"#": {"policy": "read"}}\r}',
    ]) {
      assert.equal(makeCluster().call('ACL.PolicySet', { Policy: { ...POLICY, Rules } }).Rules, Rules)
    }
  })

  test('stored rules keep their meaning where a comment ends in CR alone, also when the policy is renamed', () => {
    const { call, apply } = makeCluster()
    const Rules = '# secrets\rkey "a" { policy = "write" }\r'
    const stored = { ...POLICY, ID: '10000000-0000-0000-0000-000000000000', Rules }
    apply({ type: 'ACLPolicySet', body: { Policies: [stored] } })
    const renamed: AclPolicy = call('ACL.PolicySet', { Policy: { ...stored, Name: 'renamed' } })
    assert.equal(renamed.Rules, Rules)
    assert.equal(makeCompiler('deny')([renamed], '').allowed('key', 'write', 'a'), false)
  })

  test('a token expires exactly its TTL after its creation, although the clock advances', () => {
    const { call, env } = makeCluster()
    let now = 0
    Object.defineProperty(env, 'now', { get: () => now++ })
    const { CreateTime, ExpirationTime } = call('ACL.TokenSet', { ACLToken: { ...TOKEN, ExpirationTTL: 60e9 } })
    assert.equal(msOf(ExpirationTime!) - msOf(CreateTime), 60_000)
  })

  test("the tokens of a policy are listed without a scan, and follow their tokens' changes", (t) => {
    const { call, store } = makeCluster()
    const [a, b] = ['a', 'b'].map((Name) => call('ACL.PolicySet', { Policy: { ...POLICY, Name, Rules: '' } }))
    const set = (Description: string, Policies: AclPolicy[], AccessorID = '') =>
      call('ACL.TokenSet', { ACLToken: { ...TOKEN, AccessorID, Description, Policies } }).AccessorID
    const listed = ({ ID }: AclPolicy) =>
      store.read((txn) => {
        const { mock } = t.mock.method(txn, 'prefix')
        const args = { IncludeLocal: true, IncludeGlobal: true, Policy: ID.toUpperCase() }
        const { Tokens } = aclTokenMethods['ACL.TokenList'].run(txn, args, allowAll)
        assert.equal(mock.callCount(), 0)
        mock.restore()
        return Tokens!.map(({ Description }) => Description).sort()
      })
    const [one, both] = [set('one', [a!]), set('both', [a!, b!])]
    assert.deepEqual([listed(a!), listed(b!)], [['both', 'one'], ['both']])
    set('moved', [b!], one)
    set('renamed', [a!, b!], both)
    assert.deepEqual([listed(a!), listed(b!)], [['renamed'], ['moved', 'renamed']])
    call('ACL.TokenDelete', { TokenID: both })
    assert.deepEqual([listed(a!), listed(b!)], [[], ['moved']])
  })

  test("only during a secondary's first copy, a request reads its own token from the primary, with all links", () => {
    const { store } = makeCluster()
    const own = { ...TOKEN, SecretID: 'own', Policies: [{ ID: 'uncopied', Name: 'uncopied' }] }
    const server = { defaultPolicy: 'deny', downPolicy: 'deny', nodeName: 'n', datacenter: 'dc2', now: () => 0 }
    const { 'ACL.TokenRead': method } = tokenReadMethods({ ...server, tokenOf: () => own })
    const read = (TokenID: string) => store.read((txn) => method.run(txn, { TokenID, TokenIDType: 'secret' }, allowAll))
    assert.throws(() => read('own'), /ACL not found/)
    store.restore(1, (txn) => setSystemMetadata(txn, 1, FIRST_TOKEN_COPY, 'true'))
    assert.deepEqual(read('own').Token, own)
    assert.throws(() => read('other'), /ACL not found/)
  })

  test('expired tokens are not returned, even before they are deleted', () => {
    const { call, store } = makeCluster()
    const minute = 60e9
    const { AccessorID } = call('ACL.TokenSet', { ACLToken: { ...TOKEN, ExpirationTTL: minute } })
    call('ACL.TokenSet', { ACLToken: TOKEN })
    const readAt = (now: number) => {
      const server = { defaultPolicy: 'deny', downPolicy: 'deny', nodeName: 'n', datacenter: 'dc1', now: () => now }
      const { 'ACL.TokenList': list, 'ACL.TokenRead': read } = tokenReadMethods(server)
      const all = store.read((txn) => list.run(txn, { IncludeLocal: true, IncludeGlobal: true }, allowAll))
      const one = () => store.read((txn) => read.run(txn, { TokenID: AccessorID, TokenIDType: 'accessor' }, allowAll))
      return { count: all.Tokens!.length, one }
    }
    assert.equal(readAt(59_999).count, 2)
    assert.equal(readAt(59_999).one().Token!.AccessorID, AccessorID)
    assert.equal(readAt(60_000).count, 1)
    assert.throws(readAt(60_000).one, /token has expired: ACL not found/)
  })
})
