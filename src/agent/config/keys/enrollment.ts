/** Configuration keys: enrollment, which `consul cluster init` and `join` set up. */
import { duration, string, stringList } from './key.ts'

export const ENROLLMENT_KEYS = [
  string(
    'proconsul.enrollment.directory',
    'The folder with the credentials of an [enrolled](enrollment.md) agent, which the agent keeps current.',
  ),
  duration(
    'proconsul.enrollment.certificate_ttl',
    'The lifetime of the certificate of an enrolled server, which renews it after half that time; at least 10 s.',
    { fallback: '2160h' },
  ),
  stringList(
    'proconsul.enrollment.names',
    'Further DNS names and IP addresses for the certificate of an enrolled server, under which clients reach its HTTPS port.',
  ),
]
