/** The methods of the RPC table, called on the server port. A request is the method's arguments. */
import type { TLSSocket } from 'node:tls'
import { CONFIG_KINDS, ENTRY_FIELDS } from '../../../src/model/config-entries/config-entry.ts'
import type { Args, Method } from '../../../src/model/rpc.ts'
import { encodeWith, Reader } from '../../../src/wire/msgpack/msgpack.ts'
import { isBootstrapMethod, METHOD_CODECS, methodCodec } from '../../../src/wire/rpc/methods.ts'
import { ResponseReader } from '../../../src/wire/rpc/rpc.ts'
import type { Shape } from '../../../src/wire/schema.ts'
import { codecOf } from '../../../src/wire/structs/fields.ts'
import type { Inputs } from '../../../test/e2e/authorization/inputs.ts'
import { RPC_REQUESTS } from '../../../test/system/authorization/rpc-requests.ts'
import type { Cluster } from '../cluster.ts'
import { toMsgpack } from '../encodings.ts'
import { exampleEntries, MORE_BODIES } from '../examples.ts'
import { CLOSED, type Operation, type Outcome, structOf, TEXT } from '../operation.ts'
import { type Fields, Series, type Value, valueAt, withValueAt } from '../value.ts'
import { dialServerPort } from './server-port.ts'

const CALL_BYTES_MAX = 128 << 20
const WRITES = /Apply|Set$|Register|Deregister|Delete|Update|Assign|Restore|Purge|Fire|Clone/

export function rpcOperations(inputs: Inputs): Operation[] {
  return (Object.keys(METHOD_CODECS) as Method[]).flatMap((method) => {
    const { args } = methodCodec(method)!
    if (method === 'ConfigEntry.Apply' || method === 'ConfigEntry.Delete') return entryOperations(method)
    const given = { ...args.zero(), ...RPC_REQUESTS[method](inputs) } as Args<Method>
    const example = new Reader(encodeWith((w) => args.write(w, given))).any() as Value
    const examples = [...(MORE_BODIES[method] ?? []), example]
    return [operationOf(method, '', args.shape, examples, (request) => request)]
  })
}

/** These arguments are bytes that hold the entry's kind and then the request, so their codec declares no shape. */
function entryOperations(method: Method): Operation[] {
  const Op = method === 'ConfigEntry.Apply' ? 'upsert' : 'delete'
  return CONFIG_KINDS.map((kind) => {
    const shape = structOf({ Op: TEXT, Datacenter: TEXT, Entry: codecOf(ENTRY_FIELDS[kind]).shape })
    const examples = exampleEntries(kind).map((Entry) => ({ Op, Entry }))
    return operationOf(method, ` ${kind}`, shape, examples, (request) =>
      toMsgpack(kind, kind === 'proxy-defaults' ? withEncodedEntry(request) : request),
    )
  })
}

/** Consul encodes a `proxy-defaults` entry once more, as bytes. */
function withEncodedEntry(request: Value): Value {
  return withValueAt(request, ['Entry'], toMsgpack(valueAt(request, ['Entry']) ?? null))
}

function operationOf(
  method: Method,
  variant: string,
  shape: Shape,
  examples: Value[],
  wrap: (request: Value) => Value,
): Operation {
  const protocol = isBootstrapMethod(method) ? 'bootstrap' : 'rpc'
  return {
    id: `rpc ${method}${variant}`,
    shape,
    examples: examples.map((example) => withValueAt(example, ['Datacenter'], 'dc1')),
    writes: WRITES.test(method),
    bytesMax: () => CALL_BYTES_MAX,
    encode(request, token) {
      const call = toMsgpack({ Seq: 1, ServiceMethod: method }, wrap(withToken(request, token)))
      return { bytes: call.length, send: ({ cluster }, signal) => send(cluster, protocol, call, signal) }
    },
  }
}

function withToken(request: Value, Token: string): Value {
  if (request instanceof Series) return new Series({ ...(request.head as Fields), Token }, request.count, request.item)
  return valueAt(request, ['Token']) ? request : withValueAt(request, ['Token'], Token)
}

const idle = { rpc: new WeakMap<Cluster, TLSSocket>(), bootstrap: new WeakMap<Cluster, TLSSocket>() }

async function send(
  cluster: Cluster,
  protocol: keyof typeof idle,
  call: Uint8Array,
  signal: AbortSignal,
): Promise<Outcome> {
  const reused = idle[protocol].get(cluster)
  idle[protocol].delete(cluster)
  const socket = reused?.writable ? reused : await dialServerPort(cluster, protocol).catch(() => undefined)
  if (socket === undefined) return CLOSED
  const { promise, resolve } = Promise.withResolvers<Outcome>()
  const reader = new ResponseReader()
  const close = () => {
    socket.destroy()
    resolve(CLOSED)
  }
  const read = (chunk: Buffer) => {
    try {
      for (const { header } of reader.push(chunk)) {
        idle[protocol].set(cluster, socket)
        resolve(outcomeOf(header.Error))
      }
    } catch {
      socket.destroy()
      resolve({ verdict: 'refused', status: 'unreadable response' })
    }
  }
  signal.addEventListener('abort', close)
  socket.on('data', read).on('end', close).on('close', close).write(call)
  const outcome = await promise
  socket.off('data', read).off('end', close).off('close', close)
  signal.removeEventListener('abort', close)
  return outcome
}

function outcomeOf(error: string): Outcome {
  if (error === '') return { verdict: 'accepted', status: 'ok' }
  // The protocol has only a text.
  return { verdict: /too large/i.test(error.slice(0, 200)) ? 'too-large' : 'refused', status: error.slice(0, 200) }
}
