/** Round-trips Raft messages captured from Consul servers byte for byte, and feeds the readers malformed input. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import type { RaftReply, RaftRequest } from '../../core/raft/messages.ts'
import { encodeWith, MsgpackError, type Writer } from '../msgpack/msgpack.ts'
import { vectorFile, vectors } from '../testdata/vectors.ts'
import { encodeRefusal, encodeReply, type RaftResponse, ReplyReader } from './replies.ts'
import { encodeRequest, type RaftIncoming, RequestReader } from './requests.ts'

interface Exchange {
  name: string
  made: string
  request: string
  response: string
  requestDecoded: Record<string, unknown>
  responseDecoded: Record<string, unknown>
}

const captured = (vectors('raft') as unknown as Exchange[]).filter((each) => each.request && each.response)

function readAll(bytes: Uint8Array, step = bytes.length): RaftIncoming[] {
  const reader = new RequestReader()
  const found: RaftIncoming[] = []
  for (let at = 0; at < bytes.length; at += step) found.push(...reader.push(bytes.subarray(at, at + step)))
  return found
}

function readResponses(bytes: Uint8Array, type: RaftRequest['type']): RaftResponse[] {
  const found: RaftResponse[] = []
  new ReplyReader().push(
    bytes,
    () => type,
    (parsed) => found.push(parsed),
  )
  return found
}

test('captured messages decode to the recorded values and re-encode to the same bytes', () => {
  assert.ok(captured.length > 8)
  for (const { name, made, request, response, requestDecoded, responseDecoded } of captured) {
    const bytes = vectorFile('raft', request)
    const [first, ...rest] = readAll(bytes)
    assert.equal(first?.kind, 'request', name)
    const { body } = first as { body: RaftRequest }
    const head = encodeRequest(body)
    assert.deepEqual(Buffer.from(head), Buffer.from(bytes.subarray(0, head.length)), `${name}: request`)
    if (body.type === 'install') {
      assert.equal(body.size, requestDecoded.Size)
      const size = rest.reduce((sum, each) => sum + (each.kind === 'snapshot' ? each.bytes.length : 0), 0)
      assert.equal(size, body.size)
      assert.deepEqual(rest.at(-1)?.kind === 'snapshot' && (rest.at(-1) as { last: boolean }).last, true)
    } else assert.equal(head.length, bytes.length)
    if (body.type === 'append') {
      assert.equal(body.term, requestDecoded.Term)
      assert.equal(body.leader, requestDecoded.Leader)
      assert.equal(body.prevIndex, requestDecoded.PrevLogEntry)
      assert.equal(body.commit, requestDecoded.LeaderCommitIndex)
      assert.equal(body.entries?.length, (requestDecoded.Entries as unknown[] | null)?.length)
    }
    const responseBytes = vectorFile('raft', response)
    const [parsed] = readResponses(responseBytes, body.type)
    assert.equal(parsed?.ok, true, name)
    const reply = (parsed as { body: RaftReply }).body
    // Hand-written responses have a different field order.
    if (!made.includes('hand-written')) {
      assert.deepEqual(Buffer.from(encodeReply(reply)), Buffer.from(responseBytes), `${name}: reply`)
    }
    if (reply.type !== 'timeout-now') assert.equal(reply.term, responseDecoded.Term)
  }
})

test('messages encoded by hashicorp/raft round-trip', () => {
  for (const file of ['lib-requestvote-transfer-req.bin', 'lib-timeoutnow-req.bin', 'lib-heartbeat-req.bin']) {
    const bytes = vectorFile('raft', file)
    // Some vectors lack the leading type byte.
    const type = file.includes('vote') ? 1 : file.includes('timeout') ? 3 : 0
    const framed = bytes[0] === type ? bytes : Buffer.concat([Buffer.from([type]), bytes])
    const [found] = readAll(framed)
    assert.equal(found?.kind, 'request', file)
    assert.deepEqual(Buffer.from(encodeRequest((found as { body: RaftRequest }).body)), Buffer.from(framed), file)
  }
  assert.equal(readResponses(vectorFile('raft', 'lib-error-resp-nil.bin'), 'vote')[0]?.ok, false)
  assert.equal(readResponses(vectorFile('raft', 'lib-error-resp.bin'), 'append')[0]?.ok, false)
})

const append: RaftRequest = {
  type: 'append',
  term: 3,
  leader: '127.0.0.1:8300',
  prevIndex: 4,
  prevTerm: 2,
  entries: [
    { index: 5, term: 3, type: 'noop', data: new Uint8Array(), extensions: null },
    { index: 6, term: 3, type: 'command', data: new Uint8Array(5000).fill(7), extensions: new Uint8Array([1]) },
  ],
  commit: 4,
}
const install: RaftRequest = {
  type: 'install',
  term: 3,
  leader: '127.0.0.1:8300',
  lastIndex: 100,
  lastTerm: 2,
  configuration: { servers: [{ id: 'a', address: '127.0.0.1:8300', suffrage: 'voter' }] },
  configurationIndex: 1,
  size: 10,
}

const preVote: RaftRequest = { type: 'pre-vote', term: 4, candidate: '127.0.0.1:8300', lastIndex: 7, lastTerm: 3 }

test('a pre-vote uses the type byte and field names of later hashicorp/raft versions', () => {
  const bytes = Buffer.from(encodeRequest(preVote))
  assert.equal(bytes[0], 4)
  for (const name of ['LastLogIndex', 'LastLogTerm', 'ProtocolVersion', 'Term']) assert(bytes.includes(name), name)
  assert.deepEqual(readAll(bytes), [{ kind: 'request', body: preVote }])
  const body: RaftReply = { type: 'pre-vote', term: 4, granted: true }
  assert.deepEqual(readResponses(encodeReply(body), 'pre-vote'), [{ ok: true, body }])
})

test('TimeoutNow carries an optional term, which Consul neither sends nor reads', () => {
  const theirs = Buffer.from(encodeRequest({ type: 'timeout-now', term: null }))
  const ours = Buffer.from(encodeRequest({ type: 'timeout-now', term: 9 }))
  assert.deepEqual(readAll(theirs), [{ kind: 'request', body: { type: 'timeout-now', term: null } }])
  assert.deepEqual(readAll(ours), [{ kind: 'request', body: { type: 'timeout-now', term: 9 } }])
  // Ours is Consul's encoding with one more field at the end.
  assert.deepEqual(ours.subarray(2, theirs.length), theirs.subarray(2))
})

test('the response to an append names AwaitsCommit only if it is set', () => {
  const plain: RaftReply = { type: 'append', term: 4, lastIndex: 9, success: true, noRetryBackoff: false }
  const body: RaftReply = { ...plain, awaitsCommit: true }
  assert.deepEqual(readResponses(encodeReply(body), 'append'), [{ ok: true, body }])
  assert(!Buffer.from(encodeReply(plain)).includes('AwaitsCommit'))
})

test('parses requests with a snapshot between them, in chunks of any size', () => {
  const state = Uint8Array.from({ length: 10 }, (_, i) => i)
  const stream = Buffer.concat([encodeRequest(append), encodeRequest(install), state, encodeRequest(append)])
  for (const step of [1, 7, 100, stream.length]) {
    const found = readAll(stream, step)
    assert.deepEqual(
      found.filter((each) => each.kind === 'request').map((each) => each.body),
      [append, install, append],
    )
    const pieces = found.filter((each) => each.kind === 'snapshot')
    assert.deepEqual(Buffer.concat(pieces.map(({ bytes }) => bytes)), Buffer.from(state))
    assert.deepEqual(
      pieces.map(({ last }) => last),
      pieces.map((_, i) => i === pieces.length - 1),
    )
  }
})

test('an unsupported version gets an error response, and an unknown type throws', () => {
  const old = encodeRequest({ type: 'timeout-now', term: null })
  old[old.length - 1] = 1
  assert.deepEqual(readAll(old), [{ kind: 'refused', error: 'operation not supported with current protocol version' }])
  assert.throws(() => readAll(new Uint8Array([5, 0x80])), MsgpackError)
  const refused = readResponses(encodeRefusal('no'), 'append')
  assert.deepEqual(refused, [{ ok: false, error: 'no' }])
})

test('random and corrupted bytes either parse or throw MsgpackError', async () => {
  const samples = [
    encodeRequest(append),
    encodeRequest(install),
    encodeRequest(preVote),
    encodeRequest({ type: 'timeout-now', term: null }),
  ]
  const attempt = (run: () => void) => {
    try {
      run()
    } catch (error) {
      assert.ok(error instanceof MsgpackError, String(error))
    }
  }
  await fc.assert(
    fc.property(
      fc.constantFrom(...samples),
      fc.array(fc.tuple(fc.nat(6000), fc.nat(255)), { maxLength: 4 }),
      fc.uint8Array({ maxLength: 100 }),
      (sample, damage, noise) => {
        const bytes = new Uint8Array(sample)
        for (const [at, value] of damage) bytes[at % bytes.length] = value
        attempt(() => readAll(bytes, 50))
        attempt(() => readAll(noise))
        attempt(() => readResponses(noise, 'append'))
      },
    ),
    { numRuns: 1000 },
  )
})

const ENTRY_FIELDS: Record<string, (w: Writer) => void> = {
  Data: (w) => w.bytes(Uint8Array.of(7, 8)),
  Extensions: (w) => w.bytes(Uint8Array.of(9)),
  Index: (w) => w.int(5),
  Term: (w) => w.int(2),
  Type: (w) => w.int(0),
  Later: (w) => w.text('?'),
}

/** Parses an append with one entry whose fields are in this order. */
function appendWith(names: string[]): RaftIncoming[] {
  const bytes = encodeWith((w) => {
    w.byte(0)
    w.mapHeader(2)
    w.text('ProtocolVersion')
    w.int(3)
    w.text('Entries')
    w.arrayHeader(1)
    w.mapHeader(names.length)
    for (const name of names) {
      w.text(name)
      ENTRY_FIELDS[name]!(w)
    }
  })
  return readAll(bytes)
}

test('an entry decodes with fields in any order, and with unknown fields', () => {
  const usual = ['Data', 'Extensions', 'Index', 'Term', 'Type']
  const entry = { index: 5, term: 2, type: 'command', data: Uint8Array.of(7, 8), extensions: Uint8Array.of(9) }
  const orders = usual.map((_, shift) => [...usual.slice(shift), ...usual.slice(0, shift)])
  for (const names of [...orders, [...usual, 'Later'], ['Later', ...usual]]) {
    const [only] = appendWith(names)
    assert.ok(only?.kind === 'request' && only.body.type === 'append')
    assert.deepEqual(only.body.entries, [entry], names.join())
  }
  const [fewer] = appendWith(['Index', 'Term'])
  assert.ok(fewer?.kind === 'request' && fewer.body.type === 'append')
  assert.deepEqual(fewer.body.entries, [{ ...entry, data: new Uint8Array(), extensions: null }])
})

test('entries of a fragmented message do not retain a larger buffer', () => {
  const data = new Uint8Array(200).fill(3)
  const bytes = encodeRequest({
    type: 'append',
    term: 1,
    leader: 'a',
    prevIndex: 0,
    prevTerm: 0,
    entries: [{ index: 1, term: 1, type: 'command', data, extensions: null }],
    commit: 0,
  })
  const [only] = readAll(bytes, 100)
  assert.ok(only?.kind === 'request' && only.body.type === 'append')
  const retained = only.body.entries![0]!.data
  assert.deepEqual(retained, data)
  assert.ok(retained.buffer.byteLength <= bytes.length)
})
