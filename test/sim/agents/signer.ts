/**
 * A simulated machine's certificate signer. Its certificates are real, but their keys and signatures follow from the
 * seed.
 */
import { createECDH, createHash, createPrivateKey, createPublicKey, KeyObject, webcrypto } from 'node:crypto'
import { messageOf } from '../../../src/base/message-of.ts'
import { type Random, uuid } from '../../../src/base/random.ts'
import { makeCertificate } from '../../../src/host/x509/certificate.ts'
import { makeCsr } from '../../../src/host/x509/csr.ts'
import { pemOfKey } from '../../../src/host/x509/keys.ts'
import { cryptoProvider } from '../../../src/host/x509/library.ts'
import * as mesh from '../../../src/host/x509/mesh.ts'
import { rootNames } from '../../../src/host/x509/root-names.ts'
import type { CertSigner } from '../../../src/host/x509/signer.ts'
import { refused } from '../../../src/model/errors.ts'

/** Of the curve P-256, which all keys have. */
const ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n

/** @param outside runs a task in real time */
export function seededSigner(random: Random, outside: <T>(task: () => Promise<T>) => Promise<T>): CertSigner {
  const tasks: typeof mesh = {
    ...mesh,
    async request(options) {
      const key = newKey(random)
      return { request: await makeCsr({ ...options, key }), privateKey: pemOfKey(key) }
    },
    async makeRoot(options) {
      if (options.certificate !== '') return mesh.makeRoot(options)
      const privateKey = options.privateKey || pemOfKey(newKey(random))
      const certificate = await makeCertificate({
        subject: uuid(random),
        serial: BigInt(options.serial),
        notBefore: options.now,
        notAfter: options.now + options.lifeMs,
        publicKey: createPublicKey(privateKey),
        signer: { key: createPrivateKey(privateKey) },
        use: 'authority',
        names: [{ type: 'url', value: rootNames(options.clusterId).uri }],
      })
      return mesh.makeRoot({ ...options, privateKey, certificate })
    },
  }
  return {
    run: (task, input) =>
      outside(async () => tasks[task](input as never) as never).catch((error) =>
        Promise.reject(refused(messageOf(error))),
      ),
    stop() {},
  }
}

const numberOf = (bytes: Uint8Array) => BigInt(`0x${Buffer.from(bytes).toString('hex')}`) % ORDER
const bytesOf = (number: bigint) => Buffer.from(number.toString(16).padStart(64, '0'), 'hex')

/** The coordinates of a multiple of the curve's generator. */
function pointOf(factor: bigint): [x: Buffer, y: Buffer] {
  const curve = createECDH('prime256v1')
  curve.setPrivateKey(bytesOf(factor))
  const point = curve.getPublicKey()
  return [point.subarray(1, 33), point.subarray(33)]
}

function newKey(random: Random): KeyObject {
  const secret = numberOf(random.bytes(32))
  const [d, x, y] = [bytesOf(secret), ...pointOf(secret)].map((bytes) => bytes.toString('base64url'))
  return createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d: d!, x: x!, y: y! } })
}

/** By Fermat's little theorem. */
function inverseOf(number: bigint): bigint {
  let power = 1n
  for (const bit of (ORDER - 2n).toString(2)) power = (power * power * (bit === '1' ? number : 1n)) % ORDER
  return power
}

/** ECDSA whose nonce is a hash of the key and the content. That of Node.js is always random. */
async function sign(_algorithm: unknown, key: webcrypto.CryptoKey, content: ArrayBuffer): Promise<ArrayBuffer> {
  const secret = Buffer.from(KeyObject.from(key).export({ format: 'jwk' }).d!, 'base64url')
  const digest = createHash('sha256').update(Buffer.from(content)).digest()
  const nonce = numberOf(createHash('sha256').update(secret).update(digest).digest())
  const r = numberOf(pointOf(nonce)[0])
  const s = (inverseOf(nonce) * (numberOf(digest) + r * numberOf(secret))) % ORDER
  return Uint8Array.from(Buffer.concat([bytesOf(r), bytesOf(s)])).buffer
}

const subtle = new Proxy(webcrypto.subtle, {
  get: (real, name) => (name === 'sign' ? sign : Reflect.get(real, name).bind(real)),
})
cryptoProvider.set({ subtle } as never)
