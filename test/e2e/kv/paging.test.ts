/** Pages, counts and exports over HTTP: on the main thread, in a read worker and through a client agent. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { connect } from '../../../src/api/index.ts'
import { UNPAGED_KEYS_MAX } from '../../../src/cli/print-tree.ts'
import { type KvCluster, startKvCluster } from '../../support/kv-cluster.ts'
import { MANAGEMENT } from '../../support/secured.ts'

suite('paging', { timeout: 300_000 }, () => {
  let cluster: KvCluster
  before(async () => {
    cluster = await startKvCluster()
  })
  after(() => cluster.stop())

  test('any key is a safe cursor', async () => {
    const { server, consul } = cluster
    const names = [
      '\0',
      '\r\nSet-Cookie: a',
      ' ',
      '#',
      '%41',
      '&;=',
      '+',
      `l${'o'.repeat(20_000)}1`,
      `l${'o'.repeat(20_000)}2`,
      'é',
    ]
    const keys = names.map((name) => `odd/${name}`)
    await cluster.fill(keys)
    for (const send of [server.main, server.fresh]) {
      const seen: string[] = []
      for (let cursor: unknown = ''; cursor !== undefined;) {
        const { body, headers } = await send('GET', `/v1/kv/odd/?keys&page-size=1&after=${cursor}`)
        seen.push(...JSON.parse(body))
        cursor = headers['x-consul-next-after']
      }
      assert.deepEqual(seen, keys)
    }
    for (const key of ['odd/\udcfe', 'odd/\udcff']) await consul.kv.put(key, key.slice(0, 3))
    for (const stale of [false, true]) {
      const pairs = []
      for await (const pair of consul.kv.scan('odd/', { pageSize: 1, stale })) pairs.push(pair)
      assert.deepEqual(pairs, (await consul.kv.list('odd/')).value)
    }
  })

  test('a token pages and counts only what it may read', async () => {
    const { kv } = cluster.consul
    await cluster.fill(['acl/a', 'acl/b/1', 'acl/b/2', 'acl/c', 'acl/d/1', 'acl/d/2', 'acl/e'])
    const { token } = await cluster.token('key_prefix "acl/b/" { policy = "read" } key "acl/d/2" { policy = "read" }')
    const first = await kv.keysPage('acl/', { token, pageSize: 1, separator: '/' })
    const second = await kv.keysPage('acl/', { token, pageSize: 1, separator: '/', after: first.nextAfter })
    assert.deepEqual(
      [first.value, first.nextAfter, second.value, second.nextAfter],
      [['acl/b/'], 'acl/b/', ['acl/d/'], undefined],
    )
    const counts = [{}, { token }, { token, separator: '/' }, { token: '' }].map((options) => kv.count('acl/', options))
    assert.deepEqual(
      (await Promise.all(counts)).map(({ value }) => value),
      [7, 3, 2, 0],
    )
  })

  test('a page and a count block until they change', async () => {
    const { server, consul } = cluster
    const onServer = connect({ address: `http://127.0.0.1:${server.ports.http}`, token: MANAGEMENT })
    for (const [name, { kv }] of Object.entries({ client: consul, server: onServer })) {
      const prefix = `block/${name}/`
      await cluster.fill(['1', '2', '3', '4'].map((end) => prefix + end))
      const [page, count] = [await kv.keysPage(prefix, { pageSize: 2 }), await kv.count(prefix)]
      const nextPage = kv.keysPage(prefix, { pageSize: 2, index: page.meta.index })
      const nextCount = kv.count(prefix, { index: count.meta.index, stale: true })
      await server.until('both block', async () => (await server.metric('rpc_queries_blocking')) >= 2)
      await kv.delete(`${prefix}1`)
      assert.deepEqual([(await nextPage).value, (await nextCount).value], [[`${prefix}2`, `${prefix}3`], 3])
    }
  })

  test('bad parameters are refused, and an empty page is a 404', async () => {
    const bad = ['0', '-1', '', '1.5', '1e3', '9999999999'].map((size) => `recurse&page-size=${size}`)
    for (const query of [...bad, 'page-size=1', 'after=a', 'count&page-size=1', 'recurse&at=1&page-size=1']) {
      assert.equal((await cluster.server.main('GET', `/v1/kv/a?${query}`)).status, 400, query)
    }
    const { status, headers } = await cluster.server.main('GET', '/v1/kv/none?recurse&page-size=1')
    assert.deepEqual([status, headers['x-consul-feature']], [404, 'kv-paging'])
  })

  test('a large tree is printed alike from pages and from one read', async () => {
    const keys = Array.from({ length: UNPAGED_KEYS_MAX + 1 }, (_, n) => `large/${100_000 + n}`)
    await cluster.fill(keys)
    const exported = `${JSON.stringify(
      keys.map((key) => ({ key, flags: 0, value: 'dg==' })),
      null,
      '\t',
    )}\n`
    for (const flags of [[], ['-stale'], ['-page-size=4000']]) {
      assert.ok((await cluster.cli(['export', ...flags, 'large/'])).out === exported, String(flags))
    }
    assert.ok((await cluster.cli(['get', '-recurse', 'large/'])).out === keys.map((key) => `${key}:v\n`).join(''))
    assert.ok((await cluster.cli(['get', '-keys', '-page-size=4000', 'large/'])).out === `${keys.join('\n')}\n`)
  })
})
