/**
 * The machine that `consul cluster init` or `join` sets up: its existing configuration, and the files that they add.
 * The file with Consul's settings is written last. Until then no agent starts with the others, and the command can be
 * repeated. Each decision is tried out on files in memory, so that a mistake shows before a join token is used.
 */
import { existsSync, statSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { isIP } from 'node:net'
import { join, resolve } from 'node:path'
import { AGENT_FILE, CA_FILE } from '../../agent/config/blocks/enrollment.ts'
import { type ConfigDisk, nodeConfigDisk } from '../../agent/config/input/files.ts'
import { settingAt } from '../../agent/config/input/settings.ts'
import { gatherSettings } from '../../agent/config/input/sources.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { issueCertificate, serverNames } from '../../agent/enrollment/certificate.ts'
import { EnrollmentFolder, type FolderFiles, type NodeState, OWN_FILES } from '../../agent/enrollment/folder.ts'
import { nodeTokenSecret, randomHex, SECRET_BYTES } from '../../agent/enrollment/secrets.ts'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import { type FileOwner, isPartialFile } from '../../host/disk/whole-file.ts'
import type { Host } from '../../host/host.ts'
import { isRoot } from '../../host/process/accounts.ts'
import { makeAgentCa, makeServerCertificate } from '../../host/x509/agent-ca.ts'
import { certificatesIn } from '../../host/x509/der.ts'
import { parseCertificate } from '../../host/x509/parse.ts'
import { type NodeClaim, type NodeRole, nodeNameProblem } from '../../model/cluster/enrollment.ts'
import type { Io } from '../command.ts'
import { boolFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { shellPath } from '../kv/display.ts'
import {
  CONSUL_FILE,
  ConfigDirectory,
  OUR_FILES,
  OVERRIDING_FILE,
  OWN_KEYS_FILE,
  type PlannedFiles,
} from './config-directory.ts'
import { refuseInsecure, risksOf } from './config-risks.ts'
import {
  credentialSettings,
  type Draft,
  grpcListeners,
  hclOf,
  requiredSettings,
  serverListeners,
} from './config-text.ts'
import { checkOwnAddresses } from './own-address.ts'
import { rootConfigDisk, rootFiles } from './root-files.ts'

const FOLDER = 'cluster'
const CREDENTIAL_FILE = 'credential'
const GOSSIP_KEY_BYTES = 32
const SYSTEM_CONFIG_DIR = '/etc/consul.d'
const IMAGE_CONFIG_DIR = '/consul/config'
/** A new certificate only has to last until the agent starts, which replaces it if `certificate_ttl` differs. */
const CERTIFICATE_TTL_MS = 90 * 86_400_000

export const CONFIG_DIR_FLAG = stringFlag(
  'config-dir',
  `The agent's configuration directory. Defaults to $CONSUL_CONFIG_DIR, to /consul/config if it exists, and otherwise to ${SYSTEM_CONFIG_DIR}.`,
)

export const MACHINE_FLAGS = [
  stringsFlag(
    'additional-name',
    "A DNS name or IP address under which clients reach this server's HTTPS port, besides its node name and its address. May be repeated.",
  ),
  stringFlag(
    'advertise',
    "The IP address at which other agents reach this one. It need not be the machine's own: for a container with published ports, it is the host's. Defaults to the address of -bind.",
  ),
  stringFlag(
    'bind',
    'The IP address of this machine on which the agent listens for cluster traffic. This or -advertise is needed if the machine has several private addresses, or none.',
  ),
  CONFIG_DIR_FLAG,
  stringFlag(
    'data-dir',
    "The agent's data directory. Defaults to that in the existing configuration, to $CONSUL_DATA_DIR, to /consul/data if it exists, and otherwise to /opt/consul.",
  ),
  stringFlag(
    'node',
    'The name of this node. Defaults to that in the existing configuration, and otherwise to the host name.',
  ),
  boolFlag(
    'skip-network-check',
    'Do not check that the agent can listen on its address and reach the servers, because it will run in another network than this command.',
  ),
] as const

export interface MachineFlags {
  'additional-name'?: string[] | undefined
  advertise?: string | undefined
  bind?: string | undefined
  'config-dir'?: string | undefined
  'data-dir'?: string | undefined
  node?: string | undefined
  'skip-network-check'?: boolean | undefined
}

export interface Written {
  paths: string[]
  warnings: string[]
}

export const isImage = (): boolean => existsSync(IMAGE_CONFIG_DIR)
const firstExisting = (path: string, otherwise: string) => (existsSync(path) ? path : otherwise)

/** The same setting in the form in which an agent compares it. */
function canonical(key: string, value: unknown): unknown {
  if (key === 'data_dir') return resolve(String(value))
  const isDnsName = ['datacenter', 'primary_datacenter', 'domain'].includes(key)
  return isDnsName ? String(value).toLowerCase().replace(/\.$/, '') : value
}

export class Machine {
  readonly configDir: string
  readonly folder: EnrollmentFolder
  readonly #host: Host
  readonly #flags: MachineFlags
  readonly #defaultConfigDir: string
  readonly #configDisk: ConfigDisk = isRoot() ? rootConfigDisk() : nodeConfigDisk
  readonly #disk: FolderFiles
  /** The configuration without the files of this command. */
  readonly existing: ConfigDirectory
  /** The settings that are decided so far. */
  readonly #draft: Draft = {}
  /** Those that Consul lacks. */
  readonly #ownKeys: Draft = {}
  /** Stand-ins for the PEM files, until those are written. */
  #standIns: PlannedFiles = {}
  /** Set if this machine lacks the agent's bind address. */
  #addressWarning: string | undefined

  /** @throws ConfigError if the existing configuration cannot be read */
  constructor(host: Host, env: Io['env'], flags: MachineFlags) {
    this.#host = host
    this.#flags = flags
    this.#defaultConfigDir = resolve(env.CONSUL_CONFIG_DIR || firstExisting(IMAGE_CONFIG_DIR, SYSTEM_CONFIG_DIR))
    this.configDir = resolve(flags['config-dir'] || this.#defaultConfigDir)
    this.existing = new ConfigDirectory(host, this.configDir, this.#configDisk)
    const data = flags['data-dir']
    if (data) this.require({ data_dir: resolve(data) })
    else this.suggest({ data_dir: env.CONSUL_DATA_DIR || firstExisting('/consul/data', '/opt/consul') })
    if (flags.node !== undefined) this.require({ node_name: flags.node })
    else this.suggest({ node_name: host.hostname() })
    if (flags.bind) this.require({ bind_addr: flags.bind })
    if (flags.advertise) this.require({ advertise_addr: flags.advertise })
    const directories = [join(this.configDir, FOLDER), this.configDir, this.dataDir]
    this.#disk = isRoot() ? rootFiles(ownerForRoot(directories)) : OWN_FILES
    this.folder = new EnrollmentFolder(join(this.configDir, FOLDER), this.#disk)
  }

  get dataDir(): string {
    return this.#setting('data_dir')
  }

  /** Whether this command runs in our image, whose own start of the agent reads the files that it writes. */
  get isInImage(): boolean {
    return isImage() && this.configDir === this.#defaultConfigDir
  }

  /** Whether this command sees the network as the agent will. Call it after `claim`. */
  get isInAgentNetwork(): boolean {
    return !this.#flags['skip-network-check'] && this.#addressWarning === undefined
  }

  /** @throws Error if an existing file has another value */
  expect(draft: Draft): void {
    const { existing } = this
    for (const [key, value] of Object.entries(draft)) {
      if (!existing.isSet(key) || canonical(key, existing.get(key)) === canonical(key, value)) continue
      throw new Error(`${existing.quote(key)}, but this needs ${JSON.stringify(value)}: change or remove that setting`)
    }
  }

  /** Adds settings. @throws Error if an existing file has another value */
  require(draft: Draft): void {
    this.expect(draft)
    this.replace(draft)
  }

  /** Adds settings, which take precedence over those of existing files. */
  replace(draft: Draft): void {
    Object.assign(this.#draft, draft)
  }

  /** Adds those settings that no existing file has. */
  suggest(draft: Draft): void {
    for (const [key, value] of Object.entries(draft)) if (!this.existing.isSet(key)) this.#draft[key] = value
  }

  /** Whether the data directory has been used by a server. */
  hasServerData(): boolean {
    return ['raft', 'proconsul/raft'].some((name) => existsSync(join(this.dataDir, name)))
  }

  /** That of an agent which has run before. Call it before `claim`. @throws ConfigError */
  formerConfig(): RuntimeConfig {
    return this.existing.loadWith({ [OVERRIDING_FILE]: hclOf(this.#draft) })
  }

  /** The configuration so far. Call it after `claim`. @throws Error if an agent would not start with it */
  config(): RuntimeConfig {
    const vital = this.#overridden().find((key) => /^(tls|proconsul)\./.test(key))
    if (vital !== undefined) throw new Error(this.#overrideProblem(vital))
    return this.existing.loadWith({ ...this.#files(), ...this.#standIns })
  }

  /**
   * @returns the state of an earlier run, and whether that run was complete
   * @throws Error if files are in the way that no such run has written
   */
  async earlierRun(): Promise<{ state: NodeState | undefined; isComplete: boolean }> {
    const present = OUR_FILES.filter((name) => existsSync(join(this.configDir, name)))
    const inFolder = existsSync(this.folder.path) ? await readdir(this.folder.path) : []
    const state = await this.folder.readState()
    const isForeignFolder = !inFolder.includes(CREDENTIAL_FILE) && inFolder.some((name) => !isPartialFile(name))
    const inTheWay = state !== undefined ? undefined : (present[0] ?? (isForeignFolder ? FOLDER : undefined))
    if (inTheWay !== undefined) {
      throw new Error(`${join(this.configDir, inTheWay)} already exists, and is not overwritten: move it away first`)
    }
    if (state?.IsRemoved) throw new Error(`this node has been removed from its cluster. To start over, ${this.reset()}`)
    return { state, isComplete: present.some((name) => name !== OWN_KEYS_FILE) }
  }

  /** @returns what to print on a machine that is set up already. @throws Error if it is set up as something else */
  unchanged({ Claim }: NodeState, role: NodeRole): string[] {
    this.#requireSame(Claim, role, this.#flags.node ?? Claim.Node)
    return [
      `==> This machine is already set up as the ${Claim.Role} ${Claim.Node}. Nothing has been changed, whatever the options are.`,
      `    To change a setting, edit the files in ${this.configDir}. To start over, ${this.reset()}.`,
    ]
  }

  /** What to delete before the machine can join a cluster anew. */
  reset(): string {
    const files = [FOLDER, ...OUR_FILES].map((name) => join(this.configDir, name)).filter((path) => existsSync(path))
    return `stop its agent, and delete ${files.join(', ')} and the contents of its data directory`
  }

  /**
   * Decides the node's role and name, and creates its credential. That is on disk before any server sees it, so a
   * repeated join is recognized.
   */
  async claim(Role: NodeRole, earlier: NodeState | undefined): Promise<NodeClaim> {
    this.require(requiredSettings(Role))
    refuseInsecure(this.existing)
    const isNamed = this.#flags.node !== undefined || this.existing.isSet('node_name')
    if (earlier !== undefined && !isNamed) this.#draft.node_name = earlier.Claim.Node
    const Node = this.#setting('node_name').trim() || this.#host.hostname()
    const problem = nodeNameProblem(Node)
    if (problem !== undefined) throw new Error(`${problem}: choose one with -node`)
    if (earlier !== undefined) this.#requireSame(earlier.Claim, Role, Node)
    const { certificate, privateKey } = await makeAgentCa({ now: this.#host.date() })
    this.#standIns = {
      [join(FOLDER, CA_FILE)]: certificate,
      [join(FOLDER, AGENT_FILE)]: `${certificate}\n${privateKey}`,
    }
    this.suggest({ encrypt: Buffer.from(this.#host.random.bytes(GOSSIP_KEY_BYTES)).toString('base64') })
    const fresh = { Node, Role, Credential: randomHex(this.#host.random, SECRET_BYTES), Voucher: null }
    this.#addSettingsOf(fresh)
    const config = this.config()
    const isContainer = !this.#flags['config-dir'] && isImage()
    if (!this.#flags['skip-network-check'])
      this.#addressWarning = await checkOwnAddresses(this.#host, config, isContainer)
    if (earlier !== undefined) return earlier.Claim
    for (const path of [this.configDir, this.folder.path]) await this.#disk.makeFolder(path)
    return { ...fresh, Credential: await this.folder.secret(CREDENTIAL_FILE, () => fresh.Credential) }
  }

  async write(state: NodeState): Promise<Written> {
    this.#addSettingsOf(state.Claim)
    const planned = this.config()
    const certificate = planned.server && (await this.#issue(state, serverNames(planned, planned.enrollment!.names)))
    await this.folder.writeState(state)
    if (certificate) await this.folder.writeCertificate(certificate)
    this.#standIns = {}
    const warnings = [
      ...(this.#addressWarning === undefined ? [] : [this.#addressWarning]),
      ...risksOf(this.existing, this.config()),
      ...this.#overridden().map((key) => this.#overrideProblem(key)),
    ]
    const paths = [this.folder.path]
    for (const [name, text] of Object.entries(this.#files())) {
      const path = join(this.configDir, name)
      // If the first exists, it is from a run that failed just after writing it.
      await this.#disk.write(path, text, { mode: 0o600, isExclusive: name !== OWN_KEYS_FILE })
      paths.unshift(path)
    }
    await this.folder.remove(CREDENTIAL_FILE)
    return { paths, warnings }
  }

  /** That of a machine which has been set up. */
  enrolledDatacenter(): string {
    const { settings } = gatherSettings({ args: [`-config-dir=${this.configDir}`] }, this.#configDisk)
    return String(settingAt(settings, 'datacenter')).toLowerCase()
  }

  /** The command that starts the agent. */
  startCommand(): string {
    const hasUnit = this.configDir === SYSTEM_CONFIG_DIR && existsSync('/run/systemd/system')
    const isRestart = existsSync(join(this.configDir, OVERRIDING_FILE)) && this.#hadCredentials()
    if (hasUnit) return isRestart ? 'sudo systemctl restart consul' : 'sudo systemctl enable --now consul'
    return `consul agent -config-dir=${shellPath(this.configDir)}`
  }

  #requireSame({ Role, Node }: NodeClaim, role: NodeRole, node: string): void {
    if (Role === role && Node === node) return
    throw new Error(`this machine has been set up as the ${Role} ${Node}. To start over, ${this.reset()}`)
  }

  #setting(key: string): string {
    return String(this.#draft[key] ?? this.existing.get(key) ?? '')
  }

  #hadCredentials(): boolean {
    const files = ['ca_file', 'cert_file', 'key_file'].flatMap((field) => [
      `tls.defaults.${field}`,
      `tls.internal_rpc.${field}`,
    ])
    return ['acl.tokens.agent', ...files].some((key) => this.existing.isSet(key))
  }

  #addSettingsOf(claim: NodeClaim): void {
    const { existing } = this
    const ownKeys = this.#ownKeys
    this.replace(credentialSettings(this.folder.path, claim, existing))
    this.suggest(grpcListeners(claim.Role, existing))
    ownKeys['proconsul.enrollment.directory'] = this.folder.path
    if (!existing.isSet('acl.tokens.dns')) ownKeys['acl.tokens.dns'] = nodeTokenSecret('dns', claim)
    if (claim.Role === 'client') return
    // A server that has run before keeps its listeners, and the names in its certificate.
    if (!this.#hadCredentials()) this.suggest(serverListeners(this.#setting('bind_addr') || undefined))
    const names = [...(this.#flags['additional-name'] ?? []), ...this.#defaultNames(claim.Node)]
    ownKeys['proconsul.enrollment.names'] = [...new Set(names)]
  }

  /** In the order in which they are written. */
  #files(): PlannedFiles {
    const replaced = differingKeys(this.#draft, (key) => this.existing.get(key))
    const name = replaced.some((key) => this.existing.mentions(key)) ? OVERRIDING_FILE : CONSUL_FILE
    return {
      [OWN_KEYS_FILE]: `# Written by consul cluster. Consul itself does not know these keys: to run it, remove this file.\n${hclOf(this.#ownKeys)}`,
      [name]: `# Written by consul cluster. This file has secrets.\n\n${hclOf(this.#draft)}`,
    }
  }

  /** The keys in which a file that is read after ours has the last word. */
  #overridden(): string[] {
    const settings = this.existing.settingsWith(this.#files())
    return differingKeys({ ...this.#draft, ...this.#ownKeys }, (key) => settingAt(settings, key))
  }

  #overrideProblem(key: string): string {
    const ours = key in this.#ownKeys ? OWN_KEYS_FILE : OVERRIDING_FILE
    return `${this.existing.origin(key)}, and overrides ${ours}, which is read earlier: remove that setting`
  }

  #defaultNames(node: string): string[] {
    const { existing } = this
    const file = existing.get('tls.internal_rpc.cert_file') ?? existing.get('tls.defaults.cert_file') ?? ''
    const own = attempt(() => certificatesIn(this.#configDisk.read(String(file)))[0])
    if (own === undefined) return existing.isSet('proconsul.enrollment.names') ? [] : [node]
    const { dns = [], ip = [] } = parseCertificate(own).names ?? {}
    return [...dns, ...ip.map(addressText).filter((address) => isIP(address) !== 0)]
  }

  #issue(state: NodeState, names: string[]) {
    const spec = { names, ttlMs: CERTIFICATE_TTL_MS }
    return issueCertificate(makeServerCertificate, state, spec, this.#host.date()).catch((error: unknown) => {
      throw new Error(`the CA cannot sign a certificate for ${names.join(', ')}: ${messageOf(error)}`, { cause: error })
    })
  }
}

/** Lists never differ, since those of all files add up. */
function differingKeys(draft: Draft, other: (key: string) => unknown): string[] {
  return Object.keys(draft).filter(
    (key) => !Array.isArray(draft[key]) && canonical(key, draft[key]) !== canonical(key, other(key)),
  )
}

function addressText(bytes: Uint8Array): string {
  return bytes.length === 4
    ? bytes.join('.')
    : Buffer.from(bytes)
        .toString('hex')
        .replace(/.{4}(?!$)/g, '$&:')
}

/**
 * The agent must be able to read and replace what root writes, so it goes to the user who owns one of its directories.
 */
function ownerForRoot(directories: readonly string[]): FileOwner | undefined {
  const owner = directories.map((path) => statSync(path, { throwIfNoEntry: false })).find((stat) => stat?.uid)
  return owner && { uid: owner.uid, gid: owner.gid }
}
