/** Checks of what each agent reports about itself: its clock, certificates, disk, memory and file descriptors. */
import { assessCertificates } from '../../../api/overview/assess.ts'
import { showBytes } from '../../../cli/kv/display.ts'
import { descriptorShortage } from '../descriptors.ts'
import { type Check, reportsOf } from '../facts.ts'
import { BACKUP, onMachine, relativeTime, spanOf } from '../wording.ts'

const DAY_MS = 86_400_000
/** Far above the error of any synchronized clock, and below the minute by which certificates are backdated. */
const CLOCK_OFFSET_MS_MAX = 10_000

export const clocks: Check = function* (facts) {
  const [own] = facts.agents
  const reported = facts.serverReports.filter(({ Report }) => Report !== undefined)
  if (own === undefined || reported.length === 0) return
  const offsets = [
    ...reported.map(({ Node, ClockOffsetMs }) => ({ name: Node, ms: ClockOffsetMs })),
    { name: own.name, ms: 0 },
  ]
  // The clock that most others agree with is taken to be right. In a tie, that is a server's.
  const agreeing = ({ ms }: { ms: number }) =>
    offsets.filter((other) => Math.abs(other.ms - ms) <= CLOCK_OFFSET_MS_MAX).length
  const right = offsets.reduce((best, each) => (agreeing(each) > agreeing(best) ? each : best))
  for (const { name, ms } of offsets) {
    const offset = ms - right.ms
    if (Math.abs(offset) <= CLOCK_OFFSET_MS_MAX) continue
    const address = facts.agents.find((agent) => agent.name === name)?.DebugConfig.AdvertiseAddrLAN
    yield {
      Severity: 'critical',
      Check: 'clock',
      Summary: `The clock of ${name} is ${spanOf(offset)} ${offset > 0 ? 'ahead of' : 'behind'} that of ${right.name}.`,
      Evidence: ['certificates and tokens start and end at different times on the two'],
      Remedy: 'Synchronize its clock with NTP.',
      Commands: facts.hasUnit ? onMachine(facts, address, 'sudo timedatectl set-ntp true') : [],
      Manual: 'guides/troubleshooting.md#clocks',
      explains: [name],
    }
  }
}

export const certificates: Check = function* (facts, explained) {
  for (const { name, report } of reportsOf(facts)) {
    if (explained.has(name)) continue
    for (const { File, NotBefore, NotAfter, LimitedBy } of report.Certificates) {
      const leftMs = Date.parse(NotAfter) - report.Time
      const isEarly = Date.parse(NotBefore) > report.Time
      const isIssued = File === ''
      // The servers' certificates for client agents last three days, and are renewed with at least seven hours left.
      if (!isEarly && leftMs > (isIssued ? DAY_MS / 8 : 30 * DAY_MS)) continue
      if (isIssued && leftMs > (Date.parse(NotAfter) - Date.parse(NotBefore)) / 20) continue
      const subject = LimitedBy === undefined ? `The certificate of ${name}` : `The CA of the certificate of ${name}`
      const verb = leftMs > 0 ? 'expires' : 'expired'
      const renew =
        LimitedBy === undefined
          ? 'Renew it'
          : 'Create a new CA, add it to ca_file on all agents, and then renew the certificate'
      yield {
        Severity: isEarly || leftMs < 7 * DAY_MS ? 'critical' : 'warning',
        Check: 'certificate',
        Summary: isEarly
          ? `${subject} is not yet valid.`
          : `${subject} ${verb} ${relativeTime(NotAfter, report.Time)}.`,
        Evidence: [
          `${LimitedBy?.File ?? (File || 'the certificate from the servers')} ${isEarly ? `starts at ${NotBefore}` : `ends at ${NotAfter}`}`,
        ],
        Remedy: isIssued
          ? "The agent should have renewed it by now. Its log says why it could not; check its agent token and the servers' CA."
          : `${renew} with "consul tls cert create" or your own PKI, and send the agent SIGHUP (systemctl reload consul).`,
        Manual: 'guides/tls.md#renew-certificates',
        explains: isEarly || leftMs <= 0 ? [name] : [],
      }
    }
  }
}

export const meshRoot: Check = function* ({ roots, nowMs }) {
  for (const { name, notAfter, severity } of assessCertificates(roots, undefined, nowMs)) {
    if (severity === 'passing') continue
    yield {
      Severity: severity,
      Check: 'certificate',
      Summary: `The root certificate of the mesh's CA ${Date.parse(notAfter) > nowMs ? 'expires' : 'expired'} ${relativeTime(notAfter, nowMs)}.`,
      Evidence: [`"${name}" ends at ${notAfter}, and all mesh and auto_encrypt certificates with it`],
      Remedy: 'Rotate the root.',
      Manual: 'guides/service-mesh.md#certificate-authority',
    }
  }
}

/** A large disk may be mostly full and still have plenty of room. */
const ROOMY_BYTES = 20 * 2 ** 30

export const disks: Check = function* (facts) {
  for (const { name, report } of reportsOf(facts)) {
    if (report.Disk === undefined) continue
    const { Path, UsedPercent, AvailableBytes, Error: error } = report.Disk
    const base = { Check: 'disk', Manual: 'guides/recovery.md#full-and-damaged-disks' }
    // The log is newest first, and an agent reports each hang once.
    const hang = report.Log.find(({ Message }) => /a disk is not responding|the disk responds again/.test(Message))
    if (error !== '' || hang?.Level === 'error') {
      const Evidence = [
        error === ''
          ? `a write to ${hang?.Fields.path} has hung for over ${spanOf(hang?.AgeMs ?? 0)}`
          : `${Path}: ${error}`,
      ]
      const Summary = `A disk of ${name} does not respond.`
      yield {
        ...base,
        Severity: 'critical',
        Summary,
        Evidence,
        Remedy: 'Repair the device or the mount.',
        explains: [name],
      }
    } else if (UsedPercent >= 99 || (UsedPercent >= 85 && AvailableBytes < ROOMY_BYTES)) {
      const isFull = UsedPercent >= 95
      yield {
        ...base,
        Severity: isFull ? 'critical' : 'warning',
        Summary: `The disk of the data directory of ${name} is ${Math.floor(UsedPercent)}% full.`,
        Evidence: [
          `${Path} has ${showBytes(AvailableBytes)} available; the percentage is of its space or of its inodes`,
        ],
        Remedy: 'Free space there, or enlarge the disk. Never delete files in raft/.',
        explains: isFull ? [name] : [],
      }
    }
  }
}

/** The agent's own thresholds: it warns from the first, and as a leader refuses to grow from the second. */
const [MEMORY_HIGH_PERCENT, MEMORY_FULL_PERCENT] = [65, 80]

export const memory: Check = function* (facts) {
  for (const { name, report } of reportsOf(facts)) {
    const { UsedPercent = 0, LimitBytes = 0 } = report.Memory ?? {}
    if (UsedPercent < MEMORY_HIGH_PERCENT) continue
    yield {
      Severity: UsedPercent < MEMORY_FULL_PERCENT ? 'warning' : 'critical',
      Check: 'memory',
      Summary: `${name} uses ${Math.floor(UsedPercent)}% of its memory limit.`,
      Evidence: [
        `the limit is ${showBytes(LimitBytes)}; from ${MEMORY_FULL_PERCENT}%, a leader refuses new keys, services and sessions`,
      ],
      Remedy: `Add memory and raise proconsul.memory_limit_mb. Or ${BACKUP.snapshot}, and delete data: "consul snapshot inspect -kvdetails FILE" shows what is large.`,
      Manual: 'guides/sizing.md#memory',
    }
  }
}

export const fileDescriptors: Check = function* (facts) {
  for (const { name, report } of reportsOf(facts)) {
    const shortage = descriptorShortage(report)
    if (shortage === undefined) continue
    const { isExhausted, evidence } = shortage
    yield {
      Severity: isExhausted ? 'critical' : 'warning',
      Check: 'limits',
      Summary: `${name} ${isExhausted ? 'has run' : 'is running'} out of file descriptors.`,
      Evidence: [evidence],
      explains: isExhausted ? [name] : [],
      Remedy: 'Raise LimitNOFILE in its unit, or ulimit -n, and restart it.',
      Manual: 'reference/memory.md#file-descriptors',
    }
  }
}
