/** The HTTP server on real sockets: framing, limits, keep-alive, disconnects and shutdown. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { keepBusy } from '../../../test/support/busy-thread.ts'
import type { HttpHandler, HttpLimits, HttpRequest, HttpResponse, Listener } from '../host.ts'
import { ACCEPTS_PER_TICK } from '../net/accept-batches.ts'
import { hasLibc } from '../net/libc.ts'
import { listenHttp } from './http.ts'

const open: Listener[] = []
after(() => Promise.all(open.map((listener) => listener.close())))

async function listen(
  handle: HttpHandler,
  bytesMax = 1000,
  limits: HttpLimits = { closeGraceMs: 20 },
): Promise<Listener> {
  const listener = await listenHttp({ host: '127.0.0.1', port: 0 }, () => bytesMax, handle, limits)
  open.push(listener)
  return listener
}

interface Client {
  socket: Socket
  /** Everything received so far. */
  seen(): string
  /** Resolves when the received text matches. */
  until(pattern: RegExp): Promise<string>
  closed: Promise<unknown>
}

async function client(listener: Listener): Promise<Client> {
  const socket = connect(listener.address.port, listener.address.host)
  let text = ''
  socket.on('data', (chunk) => {
    text += chunk.toString('latin1')
    socket.emit('more')
  })
  socket.on('error', () => {})
  const closed = new Promise((resolve) => socket.once('close', resolve))
  await once(socket, 'connect')
  return {
    socket,
    seen: () => text,
    closed,
    async until(pattern) {
      while (!pattern.test(text))
        await Promise.race([once(socket, 'more'), closed.then(() => assert.match(text, pattern))])
      return text
    },
  }
}

const echo: HttpHandler = (request) => ({
  status: 200,
  headers: ['X-Url', request.url, 'X-Too-Large', String(request.tooLarge)],
  body: `${request.method}:${Buffer.from(request.body).toString()}`,
})

function get(path: string, extra = ''): string {
  return `GET ${path} HTTP/1.1\r\nHost: x\r\n${extra}\r\n`
}

test('requests that arrive together keep their own headers and bodies', async () => {
  const held: [HttpRequest, (response: HttpResponse) => void][] = []
  const listener = await listen((request) => {
    if (request.method === 'GET') return echo(request)
    return new Promise((respond) => {
      if (held.push([request, respond]) < clients.length) return
      for (const [each, done] of held) done({ status: 200, headers: [], body: `${each.header('x-a')}=${each.body}` })
    })
  })
  const clients = await Promise.all([0, 1, 2].map(() => client(listener)))
  // Connections share a read buffer from their second read on.
  for (const c of clients) c.socket.write(get('/'))
  await Promise.all(clients.map((c) => c.until(/GET:$/)))
  for (const [n, c] of clients.entries()) {
    c.socket.write(`PUT / HTTP/1.1\r\nHost: x\r\nX-A: head${n}\r\nContent-Length: 5\r\n\r\nbody${n}`)
  }
  const responses = await Promise.all(clients.map((c) => c.until(/=body\d$/)))
  assert.deepEqual(
    responses.map((text) => text.slice(-11)),
    ['head0=body0', 'head1=body1', 'head2=body2'],
  )
})

suite('responses', () => {
  test('have status, headers in order, Content-Length and body, and no Connection header', async () => {
    const c = await client(await listen(echo))
    c.socket.write(get('/a?b=c'))
    const text = await c.until(/GET:$/)
    assert.match(
      text,
      /^HTTP\/1\.1 200 OK\r\nX-Url: \/a\?b=c\r\nX-Too-Large: false\r\nContent-Length: 4\r\nDate: .*\r\n\r\nGET:$/,
    )
  })

  test('Content-Length counts bytes for strings and buffers, and is 0 for an empty body', async () => {
    const bodies: (string | Uint8Array | undefined)[] = ['é', new Uint8Array([1, 2, 3]), undefined]
    const listener = await listen(() => ({ status: 200, headers: [], body: bodies.shift() }))
    const lengths: string[] = []
    for (let i = 0; i < 3; i++) {
      const c = await client(listener)
      c.socket.write(get('/', 'Connection: close\r\n'))
      await c.closed
      lengths.push(/Content-Length: (\d+)/.exec(c.seen())![1]!)
    }
    assert.deepEqual(lengths, ['2', '3', '0'])
  })

  test('pipelined responses stay in order when the first one is slow', async () => {
    const slow = Promise.withResolvers<HttpResponse>()
    const listener = await listen((request) => (request.url === '/late' ? slow.promise : echo(request)))
    const c = await client(listener)
    c.socket.write(get('/late') + get('/soon'))
    setImmediate(() => slow.resolve({ status: 201, headers: [], body: 'late' }))
    const text = await c.until(/GET:$/)
    assert.ok(text.indexOf('201 Created') < text.indexOf('/soon'))
  })

  test('a connection serves many requests and honors Connection: close', async () => {
    const c = await client(await listen(echo))
    for (let i = 0; i < 5; i++) {
      c.socket.write(get(`/${i}`))
      await c.until(new RegExp(`X-Url: /${i}\r`))
    }
    c.socket.write(get('/last', 'Connection: close\r\n'))
    await c.closed
    assert.match(c.seen(), /Connection: close/)
  })

  test('HTTP/1.0 keep-alive is confirmed in the response', async () => {
    const c = await client(await listen(echo))
    c.socket.write('GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n')
    await c.until(/Connection: keep-alive[\s\S]*GET:$/i)
  })

  test('a handler that throws or rejects fails only its own request', async () => {
    const listener = await listen((request) => {
      if (request.url === '/throw') throw new Error('no')
      if (request.url === '/reject') return Promise.reject(new Error('no'))
      return echo(request)
    })
    const c = await client(listener)
    c.socket.write(get('/throw') + get('/reject') + get('/fine'))
    const text = await c.until(/GET:$/)
    assert.equal(text.match(/500 Internal Server Error/g)?.length, 2)
  })

  test('an HTTP/1.0 client gets an HTTP/1.0 response, and a streamed body is delimited by closing', async () => {
    const listener = await listen((request) =>
      request.url === '/chunks' ? { status: 200, headers: [], body: ['a', '', 'b'] } : echo(request),
    )
    const plain = await client(listener)
    plain.socket.write('GET / HTTP/1.0\r\n\r\n')
    await plain.closed
    assert.match(plain.seen(), /^HTTP\/1\.0 200 OK\r\n(?![\s\S]*Connection:)[\s\S]*GET:$/)
    const old = await client(listener)
    old.socket.write('GET /chunks HTTP/1.0\r\nConnection: keep-alive\r\n\r\n')
    await old.closed
    assert.match(old.seen(), /^HTTP\/1\.0 200 OK\r\nDate: [^\r]*\r\n\r\nab$/)
    const now = await client(listener)
    now.socket.write(get('/chunks'))
    assert.match(
      await now.until(/0\r\n\r\n$/),
      /Transfer-Encoding: chunked\r\n[\s\S]*\r\n\r\n1\r\na\r\n1\r\nb\r\n0\r\n\r\n$/,
    )
  })

  test('HEAD does not generate a streamed body', async () => {
    let calls = 0
    function* pieces() {
      calls += 1
      yield 'a'
    }
    const c = await client(await listen(() => ({ status: 200, headers: [], body: pieces() })))
    c.socket.write('HEAD / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n')
    await c.closed
    assert.match(c.seen(), /Transfer-Encoding: chunked\r\n[\s\S]*\r\n\r\n$/)
    assert.equal(calls, 0)
  })

  test('HEAD returns headers and Content-Length but no body', async () => {
    const c = await client(await listen(echo))
    c.socket.write('HEAD / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n')
    await c.closed
    assert.match(c.seen(), /Content-Length: 5\r\n[\s\S]*\r\n\r\n$/)
  })
})

suite('requests', () => {
  test('headers are looked up by lower-case name, and the first value wins', async () => {
    const found: (string | undefined)[] = []
    const listener = await listen((request) => {
      found.push(request.header('x-a'), request.header('x-b'), request.header('x-c'))
      return { status: 200, headers: [] }
    })
    const c = await client(listener)
    c.socket.write(get('/', 'X-A: 1\r\nx-a: 2\r\nX-b: 3\r\nConnection: close\r\n'))
    await c.closed
    assert.deepEqual(found, ['1', '3', undefined])
  })

  test('the remote address is exposed', async () => {
    const remotes: HttpRequest['remote'][] = []
    const listener = await listen((request) => {
      remotes.push(request.remote)
      return { status: 200, headers: [] }
    })
    const c = await client(listener)
    const { localPort } = c.socket
    c.socket.write(get('/', 'Connection: close\r\n'))
    await c.closed
    assert.deepEqual(remotes, [{ host: '127.0.0.1', port: localPort }])
  })

  test('a fragmented body is reassembled, with Content-Length or chunked encoding', async () => {
    const c = await client(await listen(echo))
    for (const byte of 'PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhello') c.socket.write(byte)
    await c.until(/PUT:hello$/)
    c.socket.write('PUT /b HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n')
    c.socket.write('3\r\ndef\r\n0\r\n\r\n')
    await c.until(/PUT:abcdef$/)
  })

  test('the body limit depends on method and URL, and is inclusive', async () => {
    const calls: string[] = []
    const limit = (method: string, url: string) => {
      calls.push(`${method} ${url}`)
      return 5
    }
    const listener = await listenHttp({ host: '127.0.0.1', port: 0 }, limit, echo, { closeGraceMs: 20 })
    open.push(listener)
    const c = await client(listener)
    c.socket.write('PUT /a?b HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nConnection: close\r\n\r\nhello')
    await c.closed
    assert.match(c.seen(), /X-Too-Large: false[\s\S]*PUT:hello$/)
    assert.deepEqual(calls, ['PUT /a?b'])
  })

  test('an oversized Content-Length gets an immediate response, and the connection stays usable', async () => {
    const c = await client(await listen(echo, 5))
    c.socket.write('PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 6\r\n\r\n')
    await c.until(/X-Too-Large: true[\s\S]*PUT:$/)
    c.socket.write(`abcdef${get('/next')}`)
    await c.until(/X-Url: \/next/)
  })

  test('a chunked body that exceeds the limit is discarded', async () => {
    const c = await client(await listen(echo, 5))
    c.socket.write('PUT /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n3\r\ndef\r\n')
    await c.until(/X-Too-Large: true[\s\S]*PUT:$/)
    c.socket.write(`3\r\nghi\r\n0\r\n\r\n${get('/next')}`)
    await c.until(/X-Url: \/next/)
  })

  test('Expect: 100-continue gets a 100 within the limit, and the final response beyond it', async () => {
    const listener = await listen(echo, 5)
    const fits = await client(listener)
    fits.socket.write('PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n')
    await fits.until(/^HTTP\/1\.1 100 Continue\r\n\r\n$/)
    fits.socket.write('hello')
    await fits.until(/PUT:hello$/)
    const tooLong = await client(listener)
    tooLong.socket.write('PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 6\r\nExpect: 100-continue\r\n\r\n')
    await tooLong.closed
    assert.match(tooLong.seen(), /^HTTP\/1\.1 200 OK\r\n[\s\S]*X-Too-Large: true[\s\S]*Connection: close/)
  })

  test('the body of a GET is ignored', async () => {
    const c = await client(await listen(echo, 0))
    c.socket.write(`GET /a HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc${get('/b')}`)
    await c.until(/X-Url: \/a[\s\S]*X-Url: \/b/)
  })

  test('onAbort fires once on a disconnect before the response, and not otherwise', async () => {
    const aborted: string[] = []
    const entered = Promise.withResolvers<void>()
    const disconnected = Promise.withResolvers<void>()
    const listener = await listen((request) => {
      request.onAbort(() => {
        aborted.push(request.url)
        disconnected.resolve()
      })
      if (request.url === '/stays') return { status: 200, headers: [], body: 'done' }
      entered.resolve()
      return disconnected.promise.then(() => ({ status: 200, headers: [] }))
    })
    const stays = await client(listener)
    stays.socket.write(get('/stays', 'Connection: close\r\n'))
    await stays.closed
    const leaves = await client(listener)
    leaves.socket.write(get('/leaves'))
    await entered.promise
    leaves.socket.destroy()
    await disconnected.promise
    assert.deepEqual(aborted, ['/leaves'])
  })

  test('onAbort fires for a handler that subscribes after the disconnect', async () => {
    const [entered, disconnected] = [Promise.withResolvers<HttpRequest>(), Promise.withResolvers<void>()]
    const listener = await listen((request) => {
      request.onAbort(disconnected.resolve)
      entered.resolve(request)
      return new Promise(() => {})
    })
    const c = await client(listener)
    c.socket.write(get('/'))
    const request = await entered.promise
    c.socket.resetAndDestroy()
    await disconnected.promise
    const events: string[] = []
    request.onAbort(() => events.push('aborted'))
    events.push('subscribed')
    await Promise.resolve()
    assert.deepEqual(events, ['subscribed', 'aborted'])
  })

  test('a half-closed client gets its responses, except that of a blocking query', async () => {
    const aborted = Promise.withResolvers<void>()
    const listener = await listen(async (request) => {
      if (request.url !== '/never?index=1') {
        await new Promise((resolve) => setImmediate(resolve))
        return echo(request)
      }
      request.onAbort(aborted.resolve)
      return new Promise(() => {})
    })
    const c = await client(listener)
    c.socket.end(get('/one') + get('/two'))
    await c.closed
    assert.match(c.seen(), /X-Url: \/one[\s\S]*X-Url: \/two[\s\S]*GET:$/)
    const waits = await client(listener)
    waits.socket.end(get('/never?index=1'))
    await Promise.all([aborted.promise, waits.closed])
    assert.equal(waits.seen(), '')
  })

  /** Half-closes after each request. Resolves once a later blocking query has been closed for that. */
  async function halfCloseAndWait(listener: Awaited<ReturnType<typeof listen>>, requests: string[]) {
    const clients = []
    for (const request of [...requests, get('/?index=1')]) {
      const c = await client(listener)
      c.socket.end(request)
      clients.push(c)
    }
    await clients.pop()!.closed
    return clients
  }
  const WRITE = 'PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx'

  test('a half-closed client gets a late response, and the handler learns of the half-close', async () => {
    const resumed = Promise.withResolvers<void>()
    const listener = await listen(async (request) => {
      await Promise.all([resumed.promise, new Promise<void>((resolve) => request.onHalfClose!(resolve))])
      return { status: 200, headers: [], body: `aborted: ${request.isAborted}` }
    })
    const clients = await halfCloseAndWait(listener, [WRITE, get('/')])
    resumed.resolve()
    for (const c of clients) {
      await c.closed
      assert.match(c.seen(), /aborted: false$/)
    }
  })

  test('a half-closed connection makes room when its address is at the limit', async () => {
    const limits = { connsPerClientMax: 2 }
    const handle: HttpHandler = (request) => (request.url === '/new' ? echo(request) : new Promise(() => {}))
    const listener = await listenHttp({ host: '127.0.0.1', port: 0 }, () => 100, handle, limits)
    try {
      const [halfClosed] = await halfCloseAndWait(listener, [WRITE])
      limits.connsPerClientMax = 1
      const c = await client(listener)
      c.socket.end(get('/new'))
      await c.closed
      assert.match(c.seen(), /^HTTP\/1.1 200/)
      await halfClosed!.closed
    } finally {
      await listener.close()
    }
  })

  test('a write is aborted at once if its client closes long after sending it', async () => {
    const handled = Promise.withResolvers<void>()
    const listener = await listen((request) => {
      handled.resolve()
      return new Promise((respond) => request.onAbort(() => respond({ status: 500, headers: [], body: 'aborted' })))
    })
    const c = await client(listener)
    c.socket.write('PUT /slow HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n')
    await handled.promise
    await sleep(250)
    c.socket.end()
    await c.until(/aborted$/)
  })

  test("a streamed body is read at the handler's pace, and throws if truncated", async () => {
    const received: string[] = []
    const broken = Promise.withResolvers<unknown>()
    const listener = await listen(async (request) => {
      let bytes = 0
      try {
        for await (const chunk of request.chunks!) bytes += chunk.length
      } catch (error) {
        broken.resolve(error)
      }
      received.push(`${request.url} ${bytes}`)
      return echo(request)
    }, Number.POSITIVE_INFINITY)
    const c = await client(listener)
    c.socket.write(`PUT /long HTTP/1.1\r\nHost: x\r\nContent-Length: ${4 << 20}\r\n\r\n`)
    c.socket.write(Buffer.alloc(4 << 20))
    await c.until(/X-Url: \/long/)
    c.socket.write('PUT /half HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n5\r\nabc')
    c.socket.end()
    assert.match(String(await broken.promise), /closed before the request body was complete/)
    assert.deepEqual(received, [`/long ${4 << 20}`, '/half 5'])
  })

  test('large bodies wait while the memory budget is exhausted, but small ones proceed', async () => {
    const [started, release] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const handled: string[] = []
    const listener = await listen(
      async ({ url, body }) => {
        handled.push(`${url} ${body.byteLength}`)
        if (url === '/first') {
          started.resolve()
          await release.promise
        }
        return { status: 200, headers: [], body: `${url} is done` }
      },
      4 << 20,
      { closeGraceMs: 20, transfers: { requestBytes: 4 << 20, responseBytes: 4 << 20 } },
    )
    const put = (url: string, bytes: number) =>
      `PUT ${url} HTTP/1.1\r\nHost: x\r\nContent-Length: ${bytes}\r\n\r\n${'x'.repeat(bytes)}`
    const large = 3 << 20
    const first = await client(listener)
    first.socket.write(put('/first', large))
    await started.promise
    const [second, third, small] = [await client(listener), await client(listener), await client(listener)]
    second.socket.write(put('/second', large))
    third.socket.write(put('/third', large))
    for (let i = 0; i < 20; i++) {
      small.socket.write(put(`/small${i}`, 1000))
      await small.until(new RegExp(`small${i} is done$`))
    }
    assert.deepEqual(
      handled.filter((each) => !each.startsWith('/small')),
      [`/first ${large}`],
    )
    release.resolve()
    await Promise.all([first.until(/first is done$/), second.until(/second is done$/), third.until(/third is done$/)])
    // A disconnect in mid-body releases its share of the budget.
    const [aborted, last] = [await client(listener), await client(listener)]
    aborted.socket.write(put('/gone', large).slice(0, -1000), () => aborted.socket.destroy())
    last.socket.write(put('/last', large))
    await last.until(/last is done$/)
  })

  test('an unread streamed body is discarded, and the next request is served', async () => {
    const c = await client(await listen(() => ({ status: 403, headers: [] }), Number.POSITIVE_INFINITY))
    c.socket.write(`PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: ${1 << 20}\r\n\r\n`)
    await c.until(/403/)
    c.socket.write(Buffer.alloc(1 << 20))
    c.socket.write(get('/b'))
    await c.until(/403[\s\S]*403/)
  })

  test('pipelined requests of a slow reader are served in order, with backpressure', async () => {
    const handled: number[] = []
    const [count, size] = [400, 100_000]
    const body = 'x'.repeat(size)
    const listener = await listen((request) => {
      if (request.url === '/other') return echo(request)
      handled.push(Number(request.url.slice(1)))
      return { status: 200, headers: [], body }
    })
    const slow = connect(listener.address.port, listener.address.host)
    slow.write(Array.from({ length: count }, (_, i) => get(`/${i}`)).join(''))
    // Other clients are served meanwhile.
    const other = await client(listener)
    other.socket.write(get('/other', 'Connection: close\r\n'))
    await other.closed
    assert.ok(handled.length < count)
    let bytes = 0
    slow.on('data', (chunk) => {
      bytes += chunk.length
      if (bytes > count * size) slow.destroy()
    })
    await once(slow, 'close')
    assert.deepEqual(handled, [...Array(count).keys()])
  })

  test('a long pipeline yields to the event loop', async () => {
    const count = 1000
    let handled = 0
    let inOneTick = 0
    const listener = await listen((request) => {
      handled += 1
      if (handled === 1) {
        setImmediate(() => {
          inOneTick = handled
        })
      }
      return echo(request)
    })
    const c = await client(listener)
    c.socket.write(Array.from({ length: count }, (_, i) => get(`/${i}`)).join(''))
    await c.until(new RegExp(`X-Url: /${count - 1}\r`))
    assert.equal(handled, count)
    assert.ok(inOneTick < 100, String(inOneTick))
  })

  test('a truncated body pipelined behind a pending request closes the connection', async () => {
    const slow = Promise.withResolvers<HttpResponse>()
    const c = await client(await listen((request) => (request.method === 'GET' ? slow.promise : echo(request))))
    c.socket.end(`${get('/a')}PUT /b HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nabc`)
    await once(c.socket, 'finish')
    setImmediate(() => setImmediate(() => slow.resolve({ status: 200, headers: [], body: 'late' })))
    await c.closed
    assert.doesNotMatch(c.seen(), /PUT/)
  })

  test('a client that truncates a rejected body gets the response, and the connection closes', async () => {
    const slow = Promise.withResolvers<HttpResponse>()
    const c = await client(await listen(() => slow.promise, 5))
    c.socket.end('PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\nabc')
    await once(c.socket, 'finish')
    setImmediate(() => slow.resolve({ status: 413, headers: [] }))
    await c.closed
    assert.match(c.seen(), /^HTTP\/1\.1 413 Request Entity Too Large\r\n/)
  })

  test('a disconnect in mid-body never reaches the handler', async () => {
    let handled = 0
    const listener = await listen((request) => {
      handled += 1
      return echo(request)
    })
    const c = await client(listener)
    c.socket.write('PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhe')
    c.socket.destroy()
    const next = await client(listener)
    next.socket.write(get('/next', 'Connection: close\r\n'))
    await next.closed
    assert.equal(handled, 1)
  })
})

suite('misbehaving clients', () => {
  test("non-HTTP input gets Go's 400 response, and the connection closes", async () => {
    const c = await client(await listen(echo))
    c.socket.write('GARBAGE\r\n\r\n')
    await c.closed
    assert.equal(
      c.seen(),
      'HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n400 Bad Request',
    )
  })

  test('oversized headers get a 431', async () => {
    const c = await client(await listen(echo))
    c.socket.write(get('/', `X: ${'a'.repeat((1 << 20) + 4096)}\r\n`))
    await c.closed
    assert.match(c.seen(), /^HTTP\/1\.1 431 /)
  })

  test('a request line with a very long key is accepted', async () => {
    const c = await client(await listen(echo))
    c.socket.write(get(`/${'k'.repeat(200_000)}`, 'Connection: close\r\n'))
    await c.closed
    assert.match(c.seen(), /^HTTP\/1\.1 200 /)
  })

  test('an incomplete request gets a 408 after the timeout', async () => {
    const c = await client(await listen(echo, 1000, { requestTimeoutMs: 40, closeGraceMs: 20 }))
    c.socket.write('PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhe')
    await c.closed
    assert.match(c.seen(), /^HTTP\/1\.1 408 /)
  })

  test('connections beyond the per-client limit get a 429 until one closes', async () => {
    let handled = 0
    const listener = await listen(
      (request) => {
        handled += 1
        return echo(request)
      },
      1000,
      { connsPerClientMax: 1, closeGraceMs: 20 },
    )
    const first = await client(listener)
    first.socket.write(get('/'))
    await first.until(/GET:$/)
    const second = await client(listener)
    second.socket.write(get('/'))
    await second.closed
    assert.match(second.seen(), /^HTTP\/1\.1 429 Too Many Requests\r\n[\s\S]*too many concurrent connections/)
    assert.equal(handled, 1)
    first.socket.write(get('/bye', 'Connection: close\r\n'))
    await first.closed
    // The server may notice the close slightly later than the client.
    for (let allowed = false; !allowed;) {
      const third = await client(listener)
      third.socket.write(get('/', 'Connection: close\r\n'))
      await third.closed
      allowed = /^HTTP\/1\.1 200 /.test(third.seen())
    }
  })
})

suite('Unix sockets', () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-http-'))
  after(() => rmSync(folder, { recursive: true }))

  async function request(path: string): Promise<string> {
    const socket = connect(path)
    socket.end(get('/sock', 'Connection: close\r\n'))
    const chunks: Buffer[] = []
    for await (const chunk of socket) chunks.push(chunk as Buffer)
    return Buffer.concat(chunks).toString()
  }

  test('replace a stale file and get the configured mode', async () => {
    const path = join(folder, 'agent.sock')
    writeFileSync(path, 'left behind')
    const socket = { user: '', group: '', mode: '0600' }
    const listener = await listenHttp({ host: `unix://${path}`, port: 0 }, () => 0, echo, { socket, closeGraceMs: 20 })
    assert.deepEqual(listener.address, { host: `unix://${path}`, port: 0 })
    assert.match(await request(path), /^HTTP\/1.1 200 OK[\s\S]*GET:$/)
    assert.equal(statSync(path).mode & 0o777, 0o600)
    await listener.close()
  })

  test('fail with ENOENT in a missing directory', async () => {
    const bind = { host: `unix://${join(folder, 'none', 'x.sock')}`, port: 0 }
    await assert.rejects(
      listenHttp(bind, () => 0, echo),
      { code: 'ENOENT' },
    )
  })

  test('report an invalid user, group or mode', async () => {
    const bind = { host: `unix://${join(folder, 'x.sock')}`, port: 0 }
    const defaults = { user: '', group: '', mode: '' }
    for (const [socket, message] of [
      [{ ...defaults, mode: '9' }, 'Failed setting up socket: invalid mode specified: 9'],
      [{ ...defaults, group: 'x' }, 'Failed setting up socket: invalid group specified: x'],
      [{ ...defaults, user: 'no-one-here' }, /failed to look up user no-one-here/],
    ] as const) {
      await assert.rejects(
        listenHttp(bind, () => 0, echo, { socket }),
        { message },
      )
    }
  })
})

suite('shutdown', () => {
  test('closes idle connections immediately and refuses new ones', async () => {
    const listener = await listenHttp({ host: '127.0.0.1', port: 0 }, () => 0, echo)
    const idle = await client(listener)
    idle.socket.write(get('/'))
    await idle.until(/GET:$/)
    await listener.close()
    await idle.closed
    await assert.rejects(client(listener))
  })

  test('does not truncate a response that the client is still reading', async () => {
    const body = Buffer.alloc(32 << 20)
    const listener = await listen(() => ({ status: 200, headers: [], body }), 0, { closeGraceMs: 60_000 })
    const socket = connect(listener.address.port, listener.address.host)
    socket.write(get('/'))
    await once(socket, 'readable')
    const closed = listener.close()
    let received = 0
    for await (const chunk of socket) received += chunk.length
    await closed
    assert.ok(received > body.length, `received ${received} bytes`)
  })

  test('lets an in-flight request finish, with Connection: close', async () => {
    const slow = Promise.withResolvers<HttpResponse>()
    const entered = Promise.withResolvers<void>()
    const listener = await listenHttp(
      { host: '127.0.0.1', port: 0 },
      () => 0,
      () => {
        entered.resolve()
        return slow.promise
      },
    )
    const c = await client(listener)
    c.socket.write(get('/'))
    await entered.promise
    const closed = listener.close()
    slow.resolve({ status: 200, headers: [], body: 'late' })
    await closed
    await c.closed
    assert.match(c.seen(), /Connection: close[\s\S]*late$/)
  })

  test('aborts a request that outlasts the grace period and notifies its handler', async () => {
    const entered = Promise.withResolvers<void>()
    const aborted = Promise.withResolvers<void>()
    const listener = await listenHttp(
      { host: '127.0.0.1', port: 0 },
      () => 0,
      (request) => {
        request.onAbort(aborted.resolve)
        entered.resolve()
        return new Promise(() => {})
      },
      { closeGraceMs: 5 },
    )
    const c = await client(listener)
    c.socket.write(get('/'))
    await entered.promise
    await Promise.all([listener.close(), c.closed, aborted.promise])
  })

  test('listening on a port in use rejects with EADDRINUSE', async () => {
    const listener = await listen(echo)
    await assert.rejects(
      listenHttp(listener.address, () => 0, echo),
      { code: 'EADDRINUSE' },
    )
  })
})

test('a busy thread accepts many connections per tick', async (t) => {
  t.after(keepBusy())
  const ticks = new Map<number, number>()
  let tick = 0
  let counter = setImmediate(function count() {
    tick++
    counter = setImmediate(count)
  })
  t.after(() => clearImmediate(counter))
  const all = Promise.withResolvers<void>()
  let left = 4 * ACCEPTS_PER_TICK
  const handOver = () => {
    ticks.set(tick, (ticks.get(tick) ?? 0) + 1)
    if (--left === 0) all.resolve()
    return false
  }
  const listener = await listen(() => ({ status: 200, headers: [] }), 0, { closeGraceMs: 20, handOver })
  const clients = await Promise.all(Array.from({ length: left }, () => client(listener)))
  await all.promise
  for (const { socket } of clients) socket.destroy()
  assert.equal(Math.max(...ticks.values()), hasLibc() ? ACCEPTS_PER_TICK : 1)
})
