/**
 * Locates the third-party programs that `npm run test:setup` installs (scripts/test/setup.ts). Nothing here downloads.
 */
import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'

/** Has one subfolder for each program. */
export const PROGRAMS = resolve(
  process.env.PROCONSUL_TEST_PROGRAMS || join(import.meta.dirname, '../../.cache/programs'),
)

export type Program =
  | 'consul'
  | 'consul-deb'
  | 'serf'
  | 'busybox'
  | 'prometheus'
  | 'prometheus-consul'
  | 'python-consul'
  | 'spring'
  | 'consul-template'
  | 'traefik'
  | 'haproxy'
  | 'vault-nomad'
  | 'databases'
  | 'opentofu'
  | 'envoy'
  | 'moto'
  | 'minio'
  | 'coredns'
  | 'resolvers'
  | 'systemd-oldest'
  | 'go'
  | 'go-newest'
  | 'h2spec'
  | 'image'
  | 'docker'
  | 'podman-newest'
  | 'docker-compose'
  | 'node-windows'
  | 'core-js'
  | 'node-oldest'
  | 'actionlint'
  | 'npm-cache'
  | 'package-linters'
  | 'site'
  | 'cni'
  | 'kubernetes'
  | 'patroni'
  | 'arm64'

/** The version of the official Go client whose tests are run: that of Consul 1.16.4. */
export const GO_CLIENT = 'github.com/hashicorp/consul/api@v1.25.1'
/** The newest release, that of Consul 2.1. Its tests are run too, and its types are compared with ours. */
export const NEWEST_GO_CLIENT = 'github.com/hashicorp/consul/api@v1.35.0'

/** Releases of Spring Cloud Consul, each with its Spring Boot. Version 5 has a new client for Consul's API. */
export const SPRING_RELEASES = [
  { consul: '4.3.0', boot: '3.5.16' },
  { consul: '5.1.0', boot: '4.2.0' },
]

/** @returns the path of a file in the program's folder, or undefined if it is not installed */
export function installed(program: Program, path = '.'): string | undefined {
  const full = join(PROGRAMS, program, path)
  return existsSync(full) ? full : undefined
}

/** The skip reason for a program that is not installed. */
export function needs(program: Program): string {
  return `needs ${program}: npm run test:setup -- ${program}`
}

/**
 * The environment in which `go` keeps its modules in `folder`. All builds have the same cache and settings, so that the
 * standard library is compiled once.
 */
export function goEnvironment(folder: string): Record<string, string> {
  return {
    GOMODCACHE: join(folder, 'modules'),
    GOCACHE: join(PROGRAMS, 'go-build'),
    GOFLAGS: '-buildvcs=false -modcacherw -trimpath -gcflags=all=-dwarf=false -ldflags=-w',
    CGO_ENABLED: '0',
    // The compiler spends much of its time collecting garbage.
    GOGC: '400',
    GOTOOLCHAIN: 'local',
  }
}

/** The environment in which `go` uses the installed modules and never the network. */
export const GO_OFFLINE = { ...goEnvironment(join(PROGRAMS, 'go')), GOPROXY: 'off', GOSUMDB: 'off' }

/** The newest client may ask for a later Go than the machine's, which `go` then keeps among the modules. */
export const NEWEST_GO: Record<string, string> = { ...goEnvironment(join(PROGRAMS, 'go-newest')), GOTOOLCHAIN: 'auto' }

/** Runs the Go that the set-up has downloaded and verified, if any. Switching to it would need the network again. */
export function newestGoOffline(): Record<string, string> {
  const folder = join(NEWEST_GO.GOMODCACHE!, 'golang.org')
  const toolchain = readdirSync(folder).findLast((name) => name.startsWith('toolchain@'))
  const PATH = toolchain === undefined ? process.env.PATH! : `${join(folder, toolchain, 'bin')}:${process.env.PATH}`
  return { ...NEWEST_GO, PATH, GOTOOLCHAIN: 'local', GOPROXY: 'off' }
}

export const NO_GO = installed('go') === undefined && needs('go')
export const NO_NEWEST_GO = installed('go-newest') === undefined && needs('go-newest')
