/** Compares member entries with `/v1/agent/members` of a single Consul 1.16.4 server. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { lanMember, type MemberIdentity, wanMember } from './members.ts'

const SELF: MemberIdentity = {
  server: true,
  nodeName: 'x',
  nodeId: 'f4ad7f44-05c4-1c73-75e9-1915aed7b146',
  datacenter: 'dc1',
  advertiseAddr: '127.0.0.1',
  advertiseAddrWan: '127.0.0.2',
  bootstrap: true,
  bootstrapExpect: 0,
  ports: { server: 25002, serfLan: 25003, serfWan: 25004 },
}

const TAGS = {
  acls: '0',
  bootstrap: '1',
  build: '1.16.4:',
  dc: 'dc1',
  ft_fs: '1',
  ft_si: '1',
  id: 'f4ad7f44-05c4-1c73-75e9-1915aed7b146',
  port: '25002',
  proconsul: '1',
  proconsul_ft: '14',
  raft_vsn: '3',
  role: 'consul',
  segment: '',
  vsn: '2',
  vsn_max: '3',
  vsn_min: '2',
}

const VERSIONS = {
  Status: 1,
  ProtocolMin: 1,
  ProtocolMax: 5,
  ProtocolCur: 2,
  DelegateMin: 2,
  DelegateMax: 5,
  DelegateCur: 4,
}

suite('members', () => {
  test('a server in the LAN pool advertises its WAN port', () => {
    assert.deepEqual(lanMember(SELF, '1.16.4'), {
      Name: 'x',
      Addr: '127.0.0.1',
      Port: 25003,
      Tags: { ...TAGS, wan_join_port: '25004' },
      ...VERSIONS,
    })
  })

  test('a client agent advertises its Serf port and its feature level', () => {
    const { Tags, ...rest } = lanMember({ ...SELF, server: false }, '1.16.4')
    assert.deepEqual(rest, { Name: 'x', Addr: '127.0.0.1', Port: 25003, ...VERSIONS })
    const { build, dc, id, proconsul_ft, segment, vsn, vsn_max, vsn_min } = TAGS
    assert.deepEqual(Tags, { build, dc, id, proconsul_ft, role: 'node', segment, vsn, vsn_max, vsn_min })
  })

  test('a server in the WAN pool carries its datacenter in its name', () => {
    assert.deepEqual(wanMember(SELF, '1.16.4'), {
      Name: 'x.dc1',
      Addr: '127.0.0.2',
      Port: 25004,
      Tags: TAGS,
      ...VERSIONS,
    })
  })

  test('a server advertises whether ACLs are enabled', () => {
    const secured = { ...SELF, acls: true }
    assert.equal(lanMember(secured, '1.16.4').Tags.acls, '1')
    assert.equal(wanMember(secured, '1.16.4').Tags.acls, '1')
  })

  test('tags that do not apply are omitted', () => {
    const plain = { ...SELF, bootstrap: false, ports: { ...SELF.ports, serfWan: -1 } }
    const { bootstrap: _, ...tags } = TAGS
    assert.deepEqual(lanMember(plain, '1.16.4').Tags, tags)
    assert.equal(lanMember({ ...plain, bootstrapExpect: 3 }, '1.16.4').Tags.expect, '3')
  })
})
