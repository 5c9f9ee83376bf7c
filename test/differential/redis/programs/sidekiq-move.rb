# `before` leaves a backlog, scheduled jobs and retries in Redis. `after` runs them all, and checks how often each ran.
require_relative '../../../frameworks/job-programs/support/sidekiq-app'

waiting, scheduled, retried = { 'waiting' => 300, 'scheduled' => 20, 'retried' => 5 }.map do |kind, count|
  Array.new(count) { |n| "#{kind} #{n}" }
end
if ARGV == ['before']
  retried.each { |name| Mail.perform_async(name, 1) }
  with_worker('default') { wait_until { Sidekiq::RetrySet.new.size == retried.size } }
  Process.wait
  # The worker's heartbeat would expire during the test, which counts the changes of the source.
  Sidekiq.redis { |redis| redis.smembers('processes').each { |name| redis.del(name, "#{name}:workers") } }
  scheduled.each { |name| Mail.perform_in(3600, name) }
  Sidekiq::Client.push_bulk('class' => Mail, 'args' => waiting.map { |name| [name] })
else
  sets = [Sidekiq::ScheduledSet.new, Sidekiq::RetrySet.new]
  abort "the sets have #{sets.map(&:size)} jobs" unless sets.map(&:size) == [scheduled.size, retried.size]
  sets.each { |set| set.each(&:add_to_queue) }
  expected = (waiting + scheduled).to_h { |name| [name, 1] }.merge(retried.to_h { |name| [name, 2] })
  with_worker('default') { wait_until { Sidekiq::Queue.new.size.zero? && runs.values.sum >= expected.values.sum } }
  abort "the jobs ran #{runs}" unless runs == expected
end
puts 'passed'
