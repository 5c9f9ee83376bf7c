/** Kills a worker process with SIGKILL, in the middle of its clients' operations. New clients replace them. */
import type { Nemesis } from '../nemesis.ts'

export const clients: Nemesis = {
  name: 'clients',
  about: 'SIGKILL a process with clients and consumers, or a command of --run; new ones replace them',
  notWithHosts: "the clients run in the hosts, so use 'kill'",
  draw(random) {
    const choice = random.next()
    return {
      name: 'kill clients',
      holdMs: 0,
      async begin(target) {
        const clientsKilled = await target.killWorker(choice)
        return { what: `${clientsKilled} clients killed`, done: { clientsKilled } }
      },
      end: async () => ({ what: '', done: {} }),
    }
  },
  checkEffect: ({ clientsKilled = 0 }) => (clientsKilled > 0 ? undefined : 'no client was killed'),
}
