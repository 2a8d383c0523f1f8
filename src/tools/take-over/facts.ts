/** What a take-over knows of a machine (inspect.ts), and what it plans to do there (plan.ts). */
import type { User } from '../../host/process/accounts.ts'
import type { OldData } from '../as-user/data.ts'
import type { ProgramKind } from '../as-user/program.ts'
import type { Directive, Environment } from './unit-file.ts'

export interface Request {
  oldDir?: string | undefined
  newDir?: string | undefined
}

export interface Facts {
  service: Service
  /** The agents of this machine, in any unit. */
  agents: readonly RunningAgent[]
  record: TakeOverRecord | undefined
  /** When the settings file was last changed, if it exists. */
  settingsChangedAt: number | undefined
  /** Undefined if neither the unit nor a running agent shows how the agent is started. */
  launch: Launch | undefined
  /** The configuration of `launch`, or why it does not load. */
  config: AgentSettings | string
  /** The configuration by the arguments of the running agent, if they are not those of `launch`. */
  runningConfig: AgentSettings | undefined
  executable: Executable | undefined
  /** How to install the program that runs the take-over. */
  self: { path: string; install: 'link' | 'copy'; version: string }
  oldDir: OldDirectory | undefined
  newDir: NewDirectory
  /** The first port that needs no capability. */
  unprivilegedPortMin: number
}

export interface Service {
  unit: string
  /** 0 if systemd is not running, as in a chroot. */
  systemdVersion: number
  loadState: string
  isEnabled: boolean
  mainPid: number
  /** The section [Service], without the drop-ins of a take-over. */
  directives: Directive[]
  /** The unit file and its drop-ins, as `systemctl cat` prints them. */
  text: string
}

export interface RunningAgent {
  pid: number
  product: 'consul' | 'proconsul'
  /** "" outside a service. */
  unit: string
  /** The arguments after `agent`. */
  args: string[]
  env: Environment
  workingDirectory: string
  owner: User
  /** The path of its executable, at which another file may be by now. */
  path: string
  /** The device and inode of its executable. */
  fileId: string
  /** The directory in which it has files open. */
  dataDir: string | undefined
  /** Its root directory is not the machine's. */
  isInContainer: boolean
  /** It may bind ports below 1024 only by a capability of its executable. */
  hasFileCapability: boolean
}

/** All that an agent's configuration depends on. */
export type Invocation = Pick<RunningAgent, 'args' | 'env' | 'workingDirectory'>

/** How the service starts the agent. */
export interface Launch extends Invocation {
  /** Without links resolved. */
  executable: string
  /** Undefined if the unit's user does not exist. */
  owner: User | undefined
  /** The unit runs a script, which runs the agent. */
  isWrapped: boolean
  /** The unit's command runs as root, and so may change its user. */
  startsAsRoot: boolean
}

export interface AgentSettings {
  isServer: boolean
  /** "" in dev mode. */
  dataDir: string
  /** The node's name, datacenter, role and address. */
  identity: string
  lowestPort: number
  /** It has ACLs, and does not store the tokens that are set at runtime. */
  forgetsTokens: boolean
  /** A client agent under default deny, whose configuration gives it no token to sync with. */
  lacksToken: boolean
}

export interface Executable {
  kind: ProgramKind
  /** The agent's user can put another file at its path. */
  isReplaceable: boolean
  /** It is a link to a file that the agent's user can replace, and would be saved as that link. */
  isTargetReplaceable: boolean
  /** The running agent's executable is Consul, and no user could change it who cannot also change this file. */
  mayCopyRunning: boolean
  /** Undefined if there is no such file. */
  fileId: string | undefined
  /** Undefined unless it is Proconsul. */
  proconsulVersion: string | undefined
  /** The file in which an installation or an earlier take-over has saved Consul. */
  savedFileId: string | undefined
  /** The package that it belongs to. */
  package: string | undefined
}

export interface OldDirectory extends OldData {
  /** The user with whose rights it is read. */
  user: User
  /** The operator has given its path as an argument. */
  isGiven: boolean
}

export interface NewDirectory {
  path: string
  content: 'proconsul' | 'other' | 'nothing'
  /** Set if a user's link leads to a directory that is not that user's. */
  linkProblem?: string
  freeBytes: number
  device: number
}

/** It is stored in the record, so later releases must be able to read it. */
export interface Plan {
  unit: string
  isServer: boolean
  oldDir: string
  newDir: string
  /** The new directory has the data of an earlier take-over. */
  movesNewDirAside: boolean
  owner: User
  /** The user of the old directory. By default, `owner`. */
  oldUser?: User
  executable: string
  /** Undefined if the executable is Proconsul already. */
  install: { how: 'link' | 'copy'; from: string } | undefined
  /** Where Consul's executable is saved from. */
  save: 'file' | 'process' | 'saved' | 'nowhere'
  consulPid: number | undefined
  /** Identifies the executable of that process. */
  consulFileId?: string | undefined
  wasEnabled: boolean
  hasSystemd: boolean
  isPackagedUnit: boolean
  dropIn: string
  /** Other units that run Consul from the same executable, and must go on doing so. */
  sharingUnits: string[]
  warnings: string[]
}

/**
 * `preparing`: only Consul has run, and everything can be undone. `switched`: Proconsul may have started. Whether a
 * server may have voted is in its data directory (host/disk/first-start.ts). `done`: Proconsul has been healthy.
 */
export type Phase = 'preparing' | 'switched' | 'done'

/** The units that ran before the agent was stopped. */
export interface RunningUnits {
  all: string[]
  /** Those that depend on the agent's unit, or are ordered after it. */
  related: string[]
}

export interface TakeOverRecord {
  phase: Phase
  plan: Plan
  /** `OldDirectory.changedAt` of the data that was converted. */
  convertedChangeAt: number
  /** The RPC addresses of the other servers in that data. */
  otherServers: string[]
  /** Set while a take-over or a way back is unfinished. */
  units?: RunningUnits | undefined
  /** The arguments may contain secrets, so only root can read the record. */
  launch: Invocation
}
