/** The files of a take-over. The package's scripts (scripts/package) know these names too. */
import { CONVERTED_DATA_DIR } from '../../host/consul-data/usual-dirs.ts'

export const DEFAULT_UNIT = 'consul.service'
/** Has a directory for each unit, with the record of its take-over. */
export const RECORDS = '/var/lib/proconsul-take-over'
/** There is one lock for the machine, since its services may share an executable. */
export const LOCK_FOLDER = '/run/proconsul-take-over'
/** Where the packages install the executable. */
export const PACKAGED_EXECUTABLE = '/usr/bin/consul'

/** A machine may run several agents, so the paths of other units carry the unit's name. */
const suffixOf = (unit: string) =>
  unit === DEFAULT_UNIT ? '' : `-${unit.replace(/\.service$/, '').replaceAll(/[^\w.-]/g, '-')}`

export const defaultDataDir = (unit: string) => CONVERTED_DATA_DIR + suffixOf(unit)
export const settingsFile = (unit: string) => `/etc/default/proconsul${suffixOf(unit)}`

/** The template of an instance, whose drop-ins apply to it too. Any other unit is its own. */
export const templateOf = (unit: string) => unit.replace(/^([^@]*)@.*\./, '$1@.')

/** Adapts the unit to Proconsul. */
export const dropInFile = (unit: string) => `/etc/systemd/system/${unit}.d/proconsul-take-over.conf`
/** Makes the unit run the saved Consul, although its executable is Proconsul. */
export const pinFile = (unit: string) => `/etc/systemd/system/${unit}.d/proconsul-keep-consul.conf`
/** Keeps the service down between Consul and Proconsul. */
export const holdFile = (unit: string) => `/run/systemd/system/${unit}.d/take-over.conf`

export const savedExecutable = (executable: string) => `${executable}.before-proconsul`
export const stagedExecutable = (executable: string) => `${executable}.proconsul-new`
