/** Runs a program in a network namespace of its own, with loopback only, whose ICMP settings it may change. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { runCommand } from './process.ts'

const MACHINE = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']
const WITHOUT_RAW = ['setpriv', '--bounding-set=-net_raw', '--inh-caps=-net_raw', '--ambient-caps=-net_raw']
const SETTINGS = '/proc/sys/net/ipv4'

/** @returns the skip reason, or false */
export function icmpUnavailable(): string | false {
  const steps = [
    'setpriv --inh-caps=+net_raw --ambient-caps=+net_raw true',
    `${WITHOUT_RAW.join(' ')} true`,
    `echo 0 0 > ${SETTINGS}/ping_group_range`,
    `echo 1 > ${SETTINGS}/icmp_echo_ignore_all`,
    'ip address show lo | grep -q ::1',
  ]
  const works =
    process.getuid?.() === 0 && spawnSync('unshare', [...MACHINE, 'sh', '-ec', steps.join('\n')]).status === 0
  return !works && 'needs root with CAP_NET_RAW, setpriv, and network namespaces with IPv6 and ICMP settings'
}

/** Rejects unless it succeeds. At first, ping sockets are not permitted. */
export async function runIsolated(script: string, args: string[], { raw }: { raw: boolean }): Promise<void> {
  const program = [...(raw ? [] : WITHOUT_RAW), process.execPath, script, ...args]
  const { code, stdout, stderr } = await runCommand([...MACHINE, ...program], { command: 'unshare' })
  assert.equal(code, 0, stdout + stderr)
}

/** Only for the programs of `runIsolated`. */
export const isolatedMachine = {
  permitPingSockets: () => writeFileSync(`${SETTINGS}/ping_group_range`, `${process.getgid!()} ${process.getgid!()}`),
  ignoreEchoes: (isIgnored: boolean) => writeFileSync(`${SETTINGS}/icmp_echo_ignore_all`, isIgnored ? '1' : '0'),
}
