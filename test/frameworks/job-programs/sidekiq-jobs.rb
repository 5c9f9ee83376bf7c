# A Sidekiq worker runs a batch of jobs, a scheduled one, one that succeeds at its retry, and one that dies.
require_relative 'support/sidekiq-app'

names = Array.new(50) { |n| "customer #{n}" }
Sidekiq::Client.push_bulk('class' => Mail, 'args' => names.map { |name| [name] })
Mail.perform_in(1, 'scheduled')
Mail.perform_async('retried', 1)
Mail.perform_async('dead', 2)
with_worker('default') do
  # A retry would otherwise wait for at least 15 seconds.
  wait_until { Sidekiq::RetrySet.new.size == 2 }
  Sidekiq::RetrySet.new.each(&:add_to_queue)
  wait_until { runs.values.sum == 55 && Sidekiq::DeadSet.new.size == 1 }
end
expected = [*names, 'scheduled'].to_h { |name| [name, 1] }.merge('retried' => 2, 'dead' => 2)
abort "the jobs ran #{runs}" unless runs == expected
abort 'another job has died' unless Sidekiq::DeadSet.new.map(&:args) == [['dead', 2]]
puts 'passed'
