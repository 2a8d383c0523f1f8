/** Version numbers that the program reports. `PROCONSUL_VERSION` and `BUILD_DATE` change with each release. */
export const PROCONSUL_VERSION = '0.8.0'
export const BUILD_DATE = '2027-01-09T00:00:00Z'

export { CONSUL_API_VERSION } from '../../model/consul-version.ts'
