/** Compares the bindings of exchanges with those of the model, also the suspended ones, which no message shows. */
import type { Machine } from '../../../node/machine/index.ts'
import { expectEqual } from '../../support/equal.ts'
import type { Model } from '../model/model.ts'

export function compareBindings(machine: Machine, model: Model): void {
  const actual = model.exchanges.flatMap(({ name }) =>
    machine.routing
      .bindingsFrom(name)!
      .map(({ to, key, arguments: values }) => [name, to.name, 'isAbsent' in to, key, values].join()),
  )
  const expected = model.bindings.map(({ from, to, key, values }) =>
    [from, to.slice(1), to[0] === '?', key, values].join(),
  )
  expectEqual(actual.sort(), expected.sort())
}
