/**
 * The floor: a minimal Node.js program that makes the system calls of an agent for a get, a put, a DNS lookup, an HTTP
 * check and a gossip probe, and nothing else. It parses, stores and authorizes nothing, and serves one put or
 * consistent get at a time. It is JavaScript, since stripping types would add to its memory. cluster.ts starts it.
 */
const [dgram, fs, net] = ['dgram', 'fs', 'net'].map((name) => process.getBuiltinModule(name))

const { role, port, peers, logPath, tls, checks } = JSON.parse(process.argv[2])
const transport = tls === undefined ? net : process.getBuiltinModule('tls')
const HOST = '127.0.0.1'
const LOG_BYTES = 2 << 20
const PROBE_INTERVAL_MS = 1000
/** Of about the sizes of an agent's. */
const RESPONSE = Buffer.from(`HTTP/1.1 200 OK\r\nContent-Length: 300\r\n\r\n${'x'.repeat(300)}`)
const [APPEND, HEARTBEAT, ACK] = [Buffer.alloc(350, 'a'), Buffer.alloc(200, 'h'), Buffer.alloc(60)]

function listen(onData) {
  const accept = (socket) => socket.on('data', (bytes) => onData(bytes, socket)).on('error', () => {})
  transport.createServer({ ...tls, noDelay: true }, accept).listen(port, HOST)
}

const connect = (to) => transport.connect({ host: HOST, port: to, rejectUnauthorized: false }).setNoDelay()

/** @returns a function that appends durably to a preallocated file, on the thread pool */
function openLog() {
  const file = fs.openSync(logPath, fs.constants.O_CREAT | fs.constants.O_WRONLY | fs.constants.O_DSYNC)
  const block = Buffer.alloc(LOG_BYTES / 16, 1)
  for (let filled = 0; filled < LOG_BYTES; filled += block.length) fs.writeSync(file, block)
  let at = 0
  return (done) => {
    at = (at + APPEND.length) % (LOG_BYTES - APPEND.length)
    fs.write(file, APPEND, 0, APPEND.length, at, (error) => {
      if (error !== null) throw error
      done()
    })
  }
}

function follower() {
  const append = openLog()
  let unreadBytes = 0
  listen((bytes, socket) => {
    if (bytes[0] === HEARTBEAT[0]) return socket.write(ACK)
    // A follower that lags reads several appends at once, and perhaps a part of one.
    unreadBytes += bytes.length
    const count = Math.floor(unreadBytes / APPEND.length)
    unreadBytes %= APPEND.length
    append(() => socket.write(count === 1 ? ACK : Buffer.alloc(count * ACK.length)))
  })
}

function leader() {
  const append = openLog()
  let [replicatedIndex, awaited] = [0, 0]
  let caller
  const onDone = () => --awaited === 0 && caller.write(RESPONSE)
  const heartbeats = connect(peers[0]).on('data', () => caller.write(RESPONSE))
  const followers = peers.map((peer) => {
    let ackedBytes = 0
    return connect(peer).on('data', ({ length }) => {
      ackedBytes += length
      for (; replicatedIndex < Math.floor(ackedBytes / ACK.length); replicatedIndex++) onDone()
    })
  })
  listen((bytes, socket) => {
    const request = bytes.toString('latin1')
    caller = socket
    if (request.includes('?consistent')) return heartbeats.write(HEARTBEAT)
    if (request.startsWith('GET')) {
      // A client agent under load passes on several gets at once.
      for (let at = 0; at >= 0; at = request.indexOf('GET /', at + 1)) socket.write(RESPONSE)
      return
    }
    const awaitsBody = request.endsWith('\r\n\r\n')
    if (awaitsBody) return
    awaited += 2
    for (const each of followers) each.write(APPEND)
    append(onDone)
  })
}

function client() {
  const callers = []
  let unreadBytes = 0
  const server = connect(peers[0]).on('data', ({ length }) => {
    for (unreadBytes += length; unreadBytes >= RESPONSE.length; unreadBytes -= RESPONSE.length)
      callers.shift().write(RESPONSE)
  })
  listen((bytes, socket) => {
    const continuesRequest = callers.at(-1) === socket
    if (!continuesRequest) callers.push(socket)
    server.write(bytes)
  })
  const dns = dgram.createSocket('udp4', (bytes, from) => dns.send(bytes, from.port, HOST)).bind(port, HOST)
  // One exchange with itself has the packets of a probe that it sends and of one that it answers.
  const gossip = dgram.createSocket('udp4', () => {}).bind(0, HOST)
  setInterval(() => gossip.send(ACK, port, HOST), PROBE_INTERVAL_MS)
  if (checks === undefined) return
  setInterval(() => {
    const socket = net.connect(checks.port, HOST)
    socket.on('data', () => socket.destroy()).write('GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n')
  }, checks.intervalMs)
}

const ROLES = { follower, leader, client }
ROLES[role]()
