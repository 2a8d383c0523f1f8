/**
 * The floor of bench/subjects/start.ts: the least that a Node.js program can do in place of each measured command. As an agent
 * it draws a node ID, binds the same sockets, and answers every request with 200.
 */
const [command, ...args] = process.argv.slice(2)
const print = (text) => require('node:fs').writeSync(1, text)
const HOST = '127.0.0.1'

if (command === 'version') print('floor\n')
else if (command === 'kv') {
  const socket = require('node:net').connect(Number(new URL(process.env.CONSUL_HTTP_ADDR).port), HOST)
  socket.write(`GET /v1/kv/${args[1]} HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`)
  socket.once('data', (response) => {
    print(response)
    process.exit()
  })
} else {
  const portOf = (name) => Number(args.find((flag) => flag.startsWith(`-${name}-port=`)).split('=')[1])
  const respond = (socket) => socket.once('data', () => socket.end('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n'))
  print(require('node:crypto').randomUUID())
  for (const name of ['serf-wan', 'serf-lan', 'dns'])
    require('node:dgram').createSocket('udp4').bind(portOf(name), HOST)
  for (const name of ['server', 'serf-wan', 'serf-lan', 'dns', 'http']) {
    require('node:net').createServer(respond).listen(portOf(name), HOST)
  }
}
