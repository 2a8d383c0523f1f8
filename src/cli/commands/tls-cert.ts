/** `consul tls cert create`: creates agent and CLI certificates signed by the cluster's CA. */
import { createPublicKey, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import { textOfFile } from '../../base/text/file-text.ts'
import { certificateBlocks } from '../../base/text/pem.ts'
import { makeCertificate, newSerial } from '../../host/x509/certificate.ts'
import { firstToExpire } from '../../host/x509/chain-expiry.ts'
import { newKey, pemOfKey } from '../../host/x509/keys.ts'
import { command, fail } from '../command.ts'
import { boolFlag, intFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { readFileBytes } from '../input.ts'
import { createFiles, fileExists } from '../new-files.ts'
import { daysAfter, signerOf, verificationError } from '../signing.ts'

const DAYS = 365
const FILES_MAX = 10_000
const ROLES = ['server', 'client', 'cli'] as const
type Role = (typeof ROLES)[number]

const WARNING = `==> WARNING: Anyone with a server certificate and key can join as a server and read
    all cluster data, including root keys and ACL tokens. Install them only on
    servers, and protect them as carefully as the CA key.`

/** The certificate's names, as given by the flags. */
interface CertificateOptions {
  role: Role
  datacenter: string
  domain: string
  node: string
  dnsNames: string[]
  addresses: string[]
}

function namesOf({ role, datacenter, domain, node, dnsNames, addresses }: CertificateOptions) {
  const own = `${role}.${datacenter}.${domain}`
  const dns = [...dnsNames, ...(node === '' ? [] : [`${node}.${own}`]), own, 'localhost']
  const ip = role === 'cli' ? addresses : [...addresses, '127.0.0.1']
  return {
    own,
    all: [
      ...dns.map((value) => ({ type: 'dns', value }) as const),
      ...ip.map((value) => ({ type: 'ip', value }) as const),
    ],
  }
}

/** Returns the first numbered pair of file names that does not exist yet. */
function freeFiles(prefix: string): { certificate: string; key: string } {
  for (let i = 0; i <= FILES_MAX; i++) {
    const files = { certificate: `${prefix}-${i}.pem`, key: `${prefix}-${i}-key.pem` }
    if (!fileExists(files.certificate) && !fileExists(files.key)) return files
  }
  throw new Error("Could not find a filename that doesn't already exist")
}

/** @param caText the signing CA, and possibly its issuers */
function earlyExpiryWarning(certificate: string, caText: string, caFile: string): string | undefined {
  const leaf = new X509Certificate(certificate)
  const cas = certificateBlocks(caText).flatMap(({ text }) => attempt(() => new X509Certificate(text)) ?? [])
  const first = firstToExpire([leaf, ...cas], [])
  if (first === leaf) return undefined
  const [caEnd, ownEnd] = [first, leaf].map(({ validTo }) => new Date(validTo).toISOString().replace('.000', ''))
  return `==> WARNING: The CA in ${caFile} expires at ${caEnd}, before this certificate
    (${ownEnd}). Agents reject the certificate from then on, unless the CA is renewed.`
}

const trimmed = (values: readonly string[] = []) => values.filter((value) => value !== '').map((value) => value.trim())

const create = command({
  usage: 'consul tls cert create [options]',
  about:
    'Creates a certificate and private key for a server, a client agent or the CLI, signed by the CA in the current directory.',
  flags: [
    stringsFlag('additional-dnsname', 'Additional DNS name for the certificate, besides localhost. May be repeated.'),
    stringsFlag(
      'additional-ipaddress',
      'Additional IP address for the certificate, besides 127.0.0.1. May be repeated.',
    ),
    stringFlag('ca', 'CA certificate file.', '"#DOMAIN#-agent-ca.pem"'),
    boolFlag('cli', 'Create a CLI certificate.'),
    boolFlag('client', 'Create a client agent certificate.'),
    intFlag('days', 'Number of days the certificate is valid.', String(DAYS)),
    stringFlag('dc', "Datacenter to use in the certificate's name.", '"dc1"'),
    stringFlag('domain', "Consul domain to use in the certificate's name.", '"consul"'),
    stringFlag('key', 'CA private key file.', '"#DOMAIN#-agent-ca-key.pem"'),
    stringFlag(
      'node',
      "Node name of the server. Adds <node>.server.<datacenter>.<domain> to the certificate's DNS names.",
    ),
    boolFlag('server', 'Create a server certificate.'),
  ],
  parseErrorPrefix: 'Failed to parse args',
  async run(io, flags) {
    const { ca = '#DOMAIN#-agent-ca.pem', key = '#DOMAIN#-agent-ca-key.pem', domain = 'consul', dc = 'dc1' } = flags
    const { node = '', days = DAYS } = flags
    if (ca === '') return fail(io, 'Please provide the ca')
    if (key === '') return fail(io, 'Please provide the key')
    const roles = ROLES.filter((role) => flags[role])
    const [role] = roles
    if (role === undefined || roles.length > 1) return fail(io, 'Please provide either -server, -client, or -cli')
    if (node !== '' && role !== 'server') return fail(io, '-node requires -server')
    const addresses = trimmed(flags['additional-ipaddress'])
    const invalid = addresses.find((address) => isIP(address) === 0)
    if (invalid !== undefined) return fail(io, `-additional-ipaddress: "${invalid}" is not an IP address`)
    const dnsNames = trimmed(flags['additional-dnsname'])
    const names = namesOf({ role, datacenter: dc, domain, node, dnsNames, addresses })
    const [caFile, caKeyFile] = [ca.replace('#DOMAIN#', () => domain), key.replace('#DOMAIN#', () => domain)]
    const inFile = (path: string) => (reason: string) => new Error(`${path}: ${reason}`)
    try {
      const files = freeFiles(`${dc}-${role}-${domain}`)
      const caText = textOfFile(readFileBytes(caFile, 'Error reading CA'), inFile(caFile))
      const keyText = textOfFile(readFileBytes(caKeyFile, 'Error reading CA key'), inFile(caKeyFile))
      if (role === 'server') io.out(WARNING)
      io.out(`==> Using ${caFile} and ${caKeyFile}`)
      const signer = signerOf(caText, keyText)
      const [now, own] = [Date.now(), await newKey()]
      const certificate = await makeCertificate({
        subject: names.own,
        serial: newSerial(),
        notBefore: now,
        notAfter: daysAfter(now, days),
        publicKey: createPublicKey(own),
        signer,
        use: 'agent',
        purposes: { server: ['server', 'client'] as const, client: ['client', 'server'] as const, cli: [] }[role],
        names: names.all,
      })
      const reason = verificationError(signer, certificate, now)
      if (reason !== undefined) return fail(io, reason)
      createFiles([
        { path: files.certificate, text: certificate },
        { path: files.key, text: pemOfKey(own), secret: true },
      ])
      io.out(`==> Saved ${files.certificate}`)
      io.out(`==> Saved ${files.key}`)
      const warning = earlyExpiryWarning(certificate, caText, caFile)
      if (warning !== undefined) io.err(warning)
      return 0
    } catch (error) {
      return fail(io, messageOf(error))
    }
  },
})

export const commands = { 'tls cert create': create }
