import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi } from '../../../../../test/support/http-api.ts'
import type { ProfileRequest, Profiler } from '../../../../host/host.ts'

function make(options: object = { enableDebug: true }) {
  const requests: ProfileRequest[] = []
  const profiler: Profiler = {
    commandLine: () => ['/bin/consul', 'agent', '-dev'],
    resources: () => [
      ['TCPSocketWrap', 3],
      ['Timeout', 1],
    ],
    async take(request) {
      requests.push(request)
      if (request.ms === 7000) throw new Error('cpu profiling already in use')
      return Buffer.from(request.asText ? 'text' : 'bytes')
    },
  }
  return { api: makeTestHttpApi({ ...options, profiler }), requests }
}

suite('/debug/pprof', () => {
  test('requires enable_debug or ACLs', async () => {
    const { api } = make({ dev: false })
    const { status, text } = await api.request('GET', '/debug/pprof/heap')
    assert.deepEqual([status, text], [401, 'ACL support disabled'])
  })

  test('passes the query parameters to the profiler', async () => {
    const { api, requests } = make()
    const cases: [string, Omit<ProfileRequest, 'signal'>][] = [
      ['profile', { kind: 'profile', ms: 30_000, asText: false, collect: false }],
      ['profile?seconds=2&debug=1', { kind: 'profile', ms: 2000, asText: false, collect: false }],
      ['profile?seconds=-1', { kind: 'profile', ms: 30_000, asText: false, collect: false }],
      ['profile?seconds=999999', { kind: 'profile', ms: 3_600_000, asText: false, collect: false }],
      ['heap?gc=1&debug=1', { kind: 'heap', ms: 0, asText: true, collect: true }],
      ['allocs?seconds=5', { kind: 'allocs', ms: 5000, asText: false, collect: false }],
      ['goroutine?debug=2', { kind: 'goroutine', ms: 0, asText: true, collect: false }],
    ]
    for (const [path, expected] of cases) {
      const { status, headers, text } = await api.request('GET', `/debug/pprof/${path}`)
      const { signal: _, ...request } = requests.pop()!
      assert.deepEqual([status, request], [200, expected], path)
      assert.equal(headers.includes('application/octet-stream'), !expected.asText)
      assert.equal(text, expected.asText ? 'text' : 'bytes')
    }
  })

  test('aborts a profile when the client disconnects', async () => {
    const { api, requests } = make()
    let leave = (): void => {}
    await api.stream('GET', '/debug/pprof/profile', (run) => {
      leave = run
    })
    assert.equal(requests[0]!.signal.aborted, false)
    leave()
    assert.equal(requests[0]!.signal.aborted, true)
  })

  test('reports errors and serves the auxiliary pages', async () => {
    const { api } = make()
    const get = async (name: string) => {
      const { status, text } = await api.request('GET', `/debug/pprof/${name}`)
      return [status, text]
    }
    assert.deepEqual(await get('none'), [404, 'Unknown profile\n'])
    assert.deepEqual(await get('profile?seconds=7'), [
      500,
      'Could not enable CPU profiling: cpu profiling already in use\n',
    ])
    assert.deepEqual(await get('mutex'), [501, 'mutex: Node.js has no lock contention to profile\n'])
    assert.deepEqual(await get('symbol?0x1'), [200, 'num_symbols: 0\n'])
    assert.deepEqual(await get('cmdline'), [200, '/bin/consul\0agent\0-dev'])
    const [status, page] = await get('')
    assert.equal(status, 200)
    assert.match(String(page), /<td>4<\/td><td><a href="goroutine\?debug=1">goroutine/)
  })
})
