/**
 * Sends the same requests to two agents and lists the differing responses, or records one agent's responses in the
 * format of the golden file in src/serve/http/testdata. The agents must be fresh, in dev mode, with the node name `x`.
 *
 *     node test/interop/http/compare.ts compare 127.0.0.1:8500 127.0.0.1:9500
 *     node test/interop/http/compare.ts record 127.0.0.1:8500 src/serve/http/testdata/consul-1.8.7.json
 */
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import {
  comparable,
  GOLDEN_REQUESTS,
  type GoldenRequest,
  type GoldenResponse,
  withSavedIds,
} from '../../support/http-requests.ts'

/** Uses a raw socket, so that nothing is escaped, followed or added. */
function sendRaw(address: string, request: GoldenRequest): Promise<GoldenResponse> {
  const colon = address.lastIndexOf(':')
  const { method, url, body, headers = {} } = request
  return new Promise((resolve, reject) => {
    const socket = connect(Number(address.slice(colon + 1)), address.slice(0, colon))
    const chunks: Buffer[] = []
    socket.on('data', (chunk: Buffer) => chunks.push(chunk))
    socket.on('error', reject)
    socket.on('close', () => resolve(parseResponse(Buffer.concat(chunks))))
    const bytes = Buffer.from(body ?? '')
    const lines = [`${method} ${url} HTTP/1.1`, 'Host: consul', 'Connection: close']
    for (const [name, value] of Object.entries(headers)) lines.push(`${name}: ${value}`)
    if (body !== undefined) lines.push(`Content-Length: ${bytes.byteLength}`)
    socket.write(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`), bytes]))
  })
}

function parseResponse(bytes: Buffer): GoldenResponse {
  const split = bytes.indexOf('\r\n\r\n')
  if (split < 0) return { status: 0, headers: [], body: '' }
  const [first, ...headers] = bytes.subarray(0, split).toString('latin1').split('\r\n')
  let body = bytes.subarray(split + 4)
  if (headers.some((header) => /^transfer-encoding: chunked$/i.test(header))) body = withoutChunks(body)
  return { status: Number(first!.split(' ')[1]), headers, body: body.toString() }
}

function withoutChunks(bytes: Buffer): Buffer {
  const parts: Buffer[] = []
  let at = 0
  while (true) {
    const end = bytes.indexOf('\r\n', at)
    const size = Number.parseInt(bytes.subarray(at, end).toString(), 16)
    if (!(size > 0)) return Buffer.concat(parts)
    parts.push(bytes.subarray(end + 2, end + 2 + size))
    at = end + 2 + size + 2
  }
}

async function sendAll(address: string): Promise<GoldenResponse[]> {
  const ids: Record<string, string> = {}
  const responses: GoldenResponse[] = []
  for (const request of GOLDEN_REQUESTS) {
    const url = withSavedIds(request.url, ids)!
    const response = await sendRaw(address, { ...request, url })
    if (request.save !== undefined) ids[request.save] = (JSON.parse(response.body) as { ID: string }).ID
    responses.push(comparable(response))
  }
  return responses
}

async function compare(a: string, b: string): Promise<number> {
  const [ours, theirs] = await Promise.all([sendAll(a), sendAll(b)])
  let different = 0
  for (const [i, { method, url, body }] of GOLDEN_REQUESTS.entries()) {
    const [one, other] = [JSON.stringify(ours[i], null, 1), JSON.stringify(theirs[i], null, 1)]
    if (one === other) continue
    different += 1
    console.log(`${method} ${url} ${body ?? ''}\n  - ${one}\n  + ${other}`)
  }
  console.log(`${GOLDEN_REQUESTS.length} requests, ${different} answered differently`)
  return different === 0 ? 0 : 1
}

async function record(address: string, file: string): Promise<number> {
  const responses = await sendAll(address)
  const lines = responses.map((response, i) => {
    const { method, url, body } = GOLDEN_REQUESTS[i]!
    return JSON.stringify({ asked: [method, url, body ?? null], ...response })
  })
  writeFileSync(file, `[\n${lines.join(',\n')}\n]\n`)
  return 0
}

const [verb, ...args] = process.argv.slice(2)
if (verb === 'compare' && args.length === 2) process.exitCode = await compare(args[0]!, args[1]!)
else if (verb === 'record' && args.length === 2) process.exitCode = await record(args[0]!, args[1]!)
else {
  console.error('usage: compare.ts compare ADDRESS ADDRESS | record ADDRESS FILE')
  process.exitCode = 1
}
