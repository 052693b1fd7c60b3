# dpkg's commands for package.sh.
rm -f /etc/dpkg/dpkg.cfg.d/* # minimal systems exclude man pages here
install_package() { dpkg --no-triggers --install dist/*.deb; }
verify_package() { dpkg --verify millrace; }
remove_package() { dpkg --no-triggers --purge millrace; }
