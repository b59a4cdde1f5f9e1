# Sidekiq's part of ../stopped_workers. Run as a program, this file queues a job for each number on its input, and prints the
# number once the server has the job. Loaded by `sidekiq --require`, it is a worker.

require "sidekiq"

# A timeout on a busy machine would make the library repeat a command, or drop a job that the server has handed out.
SERVER = { url: "redis://127.0.0.1:#{ENV.fetch("SERVER_PORT")}", network_timeout: 60 }
Sidekiq.configure_client { |config| config.redis = SERVER }
Sidekiq.configure_server { |config| config.redis = SERVER }

class NumberedJob
  include Sidekiq::Worker

  def perform(number)
    sleep rand(0.0..0.05)
    Sidekiq.redis do |server|
      server.hincrby("sidekiq:runs", number, 1)
      server.hincrby("sidekiq:workers", Process.pid, 1)
    end
  end
end

unless Sidekiq.server?
  $stdout.sync = true
  $stdin.each_line do |line|
    NumberedJob.perform_async(Integer(line))
    puts line
  end
end
