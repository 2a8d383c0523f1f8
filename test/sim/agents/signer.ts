/**
 * A simulated machine's certificate signer. Its certificates are real, but their keys and signatures follow from the
 * seed.
 */
import { createECDH, createHash, createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto'
import { messageOf } from '../../../src/base/message-of.ts'
import { type Random, uuid } from '../../../src/base/random.ts'
import { pemBlocks } from '../../../src/base/text/pem.ts'
import { makeCertificate } from '../../../src/host/x509/certificate.ts'
import { makeCsr } from '../../../src/host/x509/csr.ts'
import { BITS, der, integer, membersOf, onlyValue, pem, SEQUENCE } from '../../../src/host/x509/der.ts'
import { pemOfKey } from '../../../src/host/x509/keys.ts'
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
      return { request: resigned(await makeCsr({ ...options, key }), key), privateKey: pemOfKey(key) }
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
      return mesh.makeRoot({ ...options, privateKey, certificate: resigned(certificate, createPrivateKey(privateKey)) })
    },
    signLeaf: async (options) => mesh.factsOf(byAuthority((await mesh.signLeaf(options)).certificate, options)),
    signAuthority: async (options) => byAuthority(await mesh.signAuthority(options), options),
    crossSign: async (options) => byAuthority(await mesh.crossSign(options), options),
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

/** Signs a certificate or CSR again, with a nonce that is a hash of the key and the content. Node's is always random. */
function resigned(text: string, key: KeyObject): string {
  const { type, body } = pemBlocks(text)[0]!
  const [content, algorithm] = membersOf(onlyValue(Buffer.from(body, 'base64'), type), type)
  const secret = Buffer.from(key.export({ format: 'jwk' }).d!, 'base64url')
  const digest = createHash('sha256').update(content!.raw).digest()
  const nonce = numberOf(createHash('sha256').update(secret).update(digest).digest())
  const r = numberOf(pointOf(nonce)[0])
  const s = (inverseOf(nonce) * (numberOf(digest) + r * numberOf(secret))) % ORDER
  const signature = der(BITS, Buffer.of(0), der(SEQUENCE, integer(r), integer(s)))
  return pem(type, der(SEQUENCE, content!.raw, algorithm!.raw, signature))
}

const byAuthority = (certificate: string, { authority }: { authority: { privateKey: string } }) =>
  resigned(certificate, createPrivateKey(authority.privateKey))
