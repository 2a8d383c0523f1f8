/** Where an agent's data is unless the operator has chosen a place. */

/** The data directories of HashiCorp's and Debian's packages. */
export const USUAL_DATA_DIRS = ['/opt/consul', '/var/lib/consul']
/** Where a take-over puts the data. */
export const CONVERTED_DATA_DIR = '/var/lib/proconsul'
