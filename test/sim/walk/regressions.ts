/** Short plans that have failed, by what each of them proves. */

export const REGRESSIONS = {
  'a client agent returns long after it has left': 'stop c2; wait 45; start c2',
  'a server returns long after it has left': 'leave s2; wait 45; start s2',
  'services stay in discovery when a partition heals': 'clients=4: cut c1 c2 c3 c4; wait 50; heal',
  'a restore into new servers keeps the live nodes': 'replace-servers 8',
  'a crash leaves no service without its check': 'servers=1: crash-register c1 dead 1; start c1',
  'a client agent restarts at once at a new address': 'kill c2; start c2 new-address',
  'a renamed server outlasts the leader': 'clients=1: stop s2; start s2 new-name; wait 60; kill leader',
}
