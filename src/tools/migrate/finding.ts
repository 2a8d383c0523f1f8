/** Findings of `consul migrate check`, and their text output. */

import { maxOf } from '../../base/data/lists.ts'
import { displayWidth, padToWidth } from '../../cli/display-width.ts'

/**
 * `same`: works as in Consul. `differs`: works, with a notable difference. `missing`: in use, but not supported by
 * Proconsul. `unseen`: could not be checked.
 */
export type Standing = 'same' | 'differs' | 'missing' | 'unseen'

/** `-format=json` prints these fields under these names. */
export interface Finding {
  standing: Standing
  /** The feature or file concerned. */
  subject: string
  says: string
}

export const NEEDS_MESH_WRITE =
  'registering this setting needs mesh:write: grant it, move the setting to a config entry, or set proconsul.envoy_overrides_need_mesh_write = false'

/** Precedes the error of a configuration file. */
export const WOULD_NOT_START = 'an agent would not start'

const HEADINGS: Record<Standing, string> = {
  missing: 'In use, but missing in Proconsul',
  unseen: 'Could not be checked',
  differs: 'Different in Proconsul',
  same: 'The same in Proconsul',
}

/** Whether the migration would lose no feature in use. */
export function isSafe(findings: readonly Finding[]): boolean {
  return findings.every(({ standing }) => standing === 'same' || standing === 'differs')
}

export function formatFindings(findings: readonly Finding[]): string {
  const width = maxOf(findings.map(({ subject }) => displayWidth(subject)))
  const parts = (Object.keys(HEADINGS) as Standing[]).flatMap((standing) => {
    const rows = findings.filter((each) => each.standing === standing)
    if (rows.length === 0) return []
    return [
      `${HEADINGS[standing]}:\n${rows.map(({ subject, says }) => `  ${padToWidth(subject, width)}  ${says}`).join('\n')}`,
    ]
  })
  return [...parts, conclusion(findings)].join('\n\n')
}

function conclusion(findings: readonly Finding[]): string {
  if (isSafe(findings)) return 'Nothing that is in use would be lost.'
  if (findings.some(({ standing }) => standing === 'missing'))
    return 'Migrating this datacenter now would lose the features listed as missing.'
  return 'Whether a feature in use would be lost could not be determined.'
}
