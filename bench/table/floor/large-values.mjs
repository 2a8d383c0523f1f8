/**
 * The floor of a server's memory under large puts. It receives each value over TLS, writes it durably, passes it on to
 * its followers, and keeps the latest values. It has no catalog and no other keys. cluster.ts starts it.
 */
const [fs, transport] = ['fs', 'tls'].map((name) => process.getBuiltinModule(name))

const { role, port, peers = [], logPath, tls, values } = JSON.parse(process.argv[2])
const HOST = '127.0.0.1'
const HEAD_END = '\r\n\r\n'
/** A follower acknowledges a value with one byte. */
const REPLY = role === 'leader' ? `HTTP/1.1 200 OK\r\nContent-Length: 4${HEAD_END}true` : '.'

const log = await fs.promises.open(logPath, fs.constants.O_CREAT | fs.constants.O_WRONLY | fs.constants.O_DSYNC)
const stored = Buffer.alloc(values.count * values.bytes)
let at = 0

const followers = peers.map((peer) => {
  const waiting = []
  const socket = transport.connect({ host: HOST, port: peer, rejectUnauthorized: false }).setNoDelay()
  socket.on('data', ({ length }) => {
    for (const resolve of waiting.splice(0, length)) resolve()
  })
  return (value) => {
    socket.write(value)
    return new Promise((resolve) => waiting.push(resolve))
  }
})

function put(value) {
  at = (at + values.bytes) % stored.length
  stored.set(value, at)
  return Promise.all([log.write(value, 0, value.length, at), ...followers.map((replicate) => replicate(value))])
}

function accept(socket) {
  let [parts, length] = [[], 0]
  socket.on('error', () => {})
  socket.on('data', (bytes) => {
    const hasHead = role === 'leader' && length === 0
    const part = hasHead ? bytes.subarray(bytes.indexOf(HEAD_END) + HEAD_END.length) : bytes
    parts.push(part)
    length += part.length
    if (length < values.bytes) return
    const joined = Buffer.concat(parts)
    parts = [joined.subarray(values.bytes)]
    length -= values.bytes
    void put(joined.subarray(0, values.bytes)).then(() => socket.write(REPLY))
  })
}

transport.createServer({ ...tls, noDelay: true }, accept).listen(port, HOST)
