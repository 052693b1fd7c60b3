# The life of a package. A stand-in for systemd records what the package asks of it.
mkdir -p /run/systemd/system
printf '#!/bin/sh\necho "$*" >>/tmp/systemctl.log\n' >/usr/bin/systemctl
chmod +x /usr/bin/systemctl
unit=/usr/lib/systemd/system/millrace.service
admin="--user admin --password-file /etc/millrace/admin.password"

start_service() {
  rm -f service.log
  setpriv --reuid "$(sed -n 's/^User=//p' $unit)" --regid "$(sed -n 's/^Group=//p' $unit)" --clear-groups \
    sh -c ". $(sed -n 's/^EnvironmentFile=//p' $unit); exec $(sed -n 's/^ExecStart=//p' $unit)" 2>service.log &
  await $! service.log "for Kafka clients"
}
stop_service() { kill $!; wait $!; }

# Installation.
prints "systemctl enable --now millrace" install_package
test -z "$(verify_package)"
prints "millrace $VERSION " millrace version
prints "millrace 700" stat -c '%U %a' /var/lib/millrace
prints "millrace 600" stat -c '%U %a' /etc/millrace/admin.password
prints '\-\-partitions' zcat /usr/share/man/man1/millrace-topic-create.1.gz
prints millrace bash -c '. /usr/share/bash-completion/completions/millrace; complete -p millrace'

# The manual is complete, and the pipeline's unit runs the installed program.
manual=/usr/share/doc/millrace
ls $manual/docs/{README.md,guide/tutorial.md,grafana/millrace.json,prometheus/alerts.yml,systemd/pipeline.env} $manual/LICENSE
prints "ExecStart=/usr/bin/millrace run" cat /usr/lib/systemd/system/millrace-pipeline@.service
prints "ExecStart=/usr/bin/millrace run" cat /usr/lib/systemd/system/millrace-pipelines.service
millrace test $manual/examples/revenue

# The example runs for an ordinary user.
prints guitars setpriv --reuid 65534 --regid 65534 --clear-groups millrace run /usr/share/millrace/pipeline.example.yaml

# The service starts without configuration, and requires the password.
start_service
fails --user millrace topic list
millrace topic create orders $admin
echo "first order" | millrace produce orders $admin
stop_service

# An upgrade keeps changed flags, and restarts the service without disabling it.
echo "# changed" >>/etc/millrace/millrace.env
rm systemctl.log
install_package
prints "# changed" cat /etc/millrace/millrace.env
test "$(cat systemctl.log)" = $'daemon-reload\ntry-restart millrace.service'

# Removal stops the service and leaves no program files.
prints "remains in /var/lib/millrace" remove_package
prints "disable --now millrace.service" cat systemctl.log
prints "stop millrace-pipeline@" cat systemctl.log
prints "millrace-pipelines.service" cat systemctl.log
test -z "$(find /usr/bin /usr/lib/systemd /usr/share -maxdepth 3 -name '*millrace*')"

# The next installation finds the data, and the password still fits.
install_package
start_service
prints "first order" millrace consume orders -n 1 $admin
stop_service
