/** The server whose data the fixtures of the releases hold (record-release.ts). A change outdates them all. */

export const MANAGEMENT = '5b0d8a3e-0000-4000-8000-000000000000'
/** The secrets of the tokens that may read the keys under these names. */
export const SECRETS = { early: '5b0d8a3e-0000-4000-8000-000000000001', late: '5b0d8a3e-0000-4000-8000-000000000002' }
/** The fixture's one file that is not of the data directory. */
export const BACKUP = 'backup.snap'

export const STORED_SERVER = [
  ...['-server', '-bootstrap', '-bind=127.0.0.1', '-node=stored', '-log-level=err'],
  '-hcl=server_rejoin_age_max = "876000h"',
  `-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = "${MANAGEMENT}", agent = "${MANAGEMENT}" } }`,
]
