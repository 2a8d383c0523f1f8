/** The ways in which Consul is commonly installed under systemd. Each installs a real Consul on a `SystemdMachine`. */
import { ANSIBLE } from './ansible.ts'
import { DEBIAN_PACKAGE } from './debian.ts'
import { HASHICORP_PACKAGE } from './hashicorp.ts'
import type { Layout } from './layout.ts'
import { PUPPET } from './puppet.ts'
import { ZIP_IN_USR_BIN, ZIP_IN_USR_LOCAL } from './zip.ts'

export { type Layout, NEWEST_CONSUL, PACKAGE_FILE, type Settings } from './layout.ts'
export { type Peer, startPeers } from './peers.ts'
export { ANSIBLE, DEBIAN_PACKAGE, HASHICORP_PACKAGE, PUPPET, ZIP_IN_USR_BIN, ZIP_IN_USR_LOCAL }

export const LAYOUTS: readonly Layout[] = [
  HASHICORP_PACKAGE,
  DEBIAN_PACKAGE,
  ZIP_IN_USR_LOCAL,
  ZIP_IN_USR_BIN,
  ANSIBLE,
  PUPPET,
]
